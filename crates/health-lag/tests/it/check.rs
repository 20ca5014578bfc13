//! The monitor's check.

use health_core::{CheckExt, Health, NodeStatus, Probe};
use health_lag::{LagMonitor, LagOptions, Sample, SourceError};
use tokio::time::{Duration, sleep};

use crate::started;

#[tokio::test(start_paused = true)]
async fn the_health_of_a_node_follows_the_lag() {
    let log = health_testkit::log::Log::default();
    let _capture = log.capture();
    let health = Health::new();
    let monitor = LagMonitor::with_check(&health, LagOptions::default(), |check| {
        check.critical().tag("db")
    })
    .unwrap();
    let follower = monitor
        .register_follower_of("standby-1", "primary")
        .unwrap();
    health.start().unwrap();
    let status = |health: &Health| health.report().status;

    health.run_now("lag").await.unwrap();
    assert_ne!(status(&health), NodeStatus::Healthy, "without a sample");

    for step in 0..30 {
        follower.push(Sample::new(step, step)).unwrap();
        sleep(Duration::from_secs(1)).await;
    }
    let state = health.run_now("lag").await.unwrap();
    assert_eq!(state.message(), "standby-1: caught up");
    assert_eq!(state.details().unwrap()["samples"], 30);
    assert!(health.verdict(Probe::Ready).passing);

    sleep(Duration::from_secs(20)).await;
    assert_eq!(status(&health), NodeStatus::Unhealthy);
    let state = health.run_now("lag").await.unwrap();
    assert!(
        state.message().starts_with("standby-1: no sample for 2"),
        "{}",
        state.message()
    );

    let reasons = log.lines_with("check is unhealthy").concat();
    assert!(reasons.contains("no sample for"), "a critical check logs");

    follower.push(Sample::new(40, 40)).unwrap();
    sleep(Duration::from_secs(6)).await;
    assert_eq!(status(&health), NodeStatus::Healthy);

    follower.unregister();
    let state = health.run_now("lag").await.unwrap();
    assert_eq!(state.message(), "no followers");
    health.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_check_says_why_there_is_no_data() {
    let (health, monitor) = started();
    let message = async || health.run_now("lag").await.unwrap().message().to_owned();
    let follower = monitor.register_follower("p").unwrap();
    follower.push_error(&SourceError::new("no link").with_error("as alice"));
    sleep(Duration::from_secs(42)).await;
    assert_eq!(message().await, "p: no sample yet after 42 s (no link)");

    follower.push(Sample::new(7, 7)).unwrap();
    sleep(Duration::from_secs(42)).await;
    assert_eq!(
        message().await,
        "p: no sample for 42 s; last known: caught up"
    );
    follower.push_error(&SourceError::new("x".repeat(9_000)));
    assert_eq!(follower.status().unwrap().source_error.unwrap().len(), 256);
}
