//! A subscriber that panics for a while does no lasting harm to a node.

use std::fs;
use std::time::Duration;

use health_core::{CheckExt, CheckStatus, Health, Probe, ReporterSpec, check_fn};
use health_testkit::log::Log;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

const MINUTE: Duration = Duration::from_secs(60);

fn started() -> Health {
    let health = Health::new();
    health.start().unwrap();
    health
}

#[tokio::test(start_paused = true)]
async fn a_check_recovers() {
    let log = Log::default();
    let _capture = log.capture();
    let health = started();
    let (database, is_up) = watch::channel(true);
    let check = check_fn("db", move |_| std::future::ready(*is_up.borrow()));
    health.register(check.critical()).unwrap();
    sleep(MINUTE).await;

    database.send_replace(false);
    log.broken_during(sleep(MINUTE)).await;
    assert!(!health.verdict(Probe::Ready).passing);

    database.send_replace(true);
    sleep(MINUTE).await;
    assert!(health.verdict(Probe::Ready).passing);
    assert_eq!(log.lines_with("check recovered").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_next_missed_heartbeat_is_still_announced() {
    let log = Log::default();
    let _capture = log.capture();
    let health = started();
    let spec = ReporterSpec::new("ingest").heartbeat(MINUTE);
    let reporter = health.register_reporter(spec).unwrap();
    reporter.set_healthy();

    log.broken_during(sleep(MINUTE * 2)).await;

    reporter.set_healthy();
    let event = timeout(MINUTE * 2, health.subscribe().next()).await;
    assert!(event.is_ok(), "the sweeper is dead");
}

#[tokio::test(start_paused = true)]
async fn the_maintenance_file_is_still_watched() {
    let log = Log::default();
    let _capture = log.capture();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("maintenance");
    let health = Health::builder().maintenance_file(&path).build();
    health.start().unwrap();

    fs::write(&path, "").unwrap();
    log.broken_during(sleep(MINUTE)).await;
    assert!(!health.verdict(Probe::Ready).passing);

    fs::remove_file(&path).unwrap();
    sleep(MINUTE).await;
    assert!(health.verdict(Probe::Ready).passing);
}

#[tokio::test(start_paused = true)]
async fn a_reporter_does_not_panic() {
    let log = Log::default();
    let _capture = log.capture();
    let health = started();
    let reporter = health
        .register_reporter(ReporterSpec::new("ingest"))
        .unwrap();
    reporter.set_healthy();

    log.broken_during(async { reporter.set_degraded("slow") })
        .await;

    let state = health.check_state("ingest").unwrap();
    assert_eq!(state.status(), CheckStatus::Degraded);
}

#[tokio::test(start_paused = true)]
async fn a_reporter_that_is_dropped_by_a_panic_does_not_abort_the_process() {
    let log = Log::default();
    let _capture = log.capture();
    let health = started();
    let reporter = health
        .register_reporter(ReporterSpec::new("ingest"))
        .unwrap();
    reporter.set_healthy();

    let task = tokio::spawn(async move {
        let _reporter = reporter;
        panic!("a bug");
    });
    log.broken_during(task).await.unwrap_err();

    let state = health.check_state("ingest").unwrap();
    assert_eq!(state.status(), CheckStatus::Panicked);
}
