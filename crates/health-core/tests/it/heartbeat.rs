//! A missed heartbeat is a failure, unless the whole process was suspended.

use std::time::Duration;

use health_core::{CheckStatus, Health, Probe, Reporter, ReporterSpec};
use tokio::time::{advance, sleep};

const SECOND: Duration = Duration::from_secs(1);

fn node() -> (Health, Reporter) {
    let health = Health::new();
    let spec = ReporterSpec::new("loop")
        .heartbeat(3 * SECOND)
        .live()
        .critical();
    let reporter = health.register_reporter(spec).unwrap();
    health.start().unwrap();
    (health, reporter)
}

#[tokio::test(start_paused = true)]
async fn a_loop_that_only_beats_is_healthy_until_it_hangs() {
    let (health, reporter) = node();
    for _ in 0..2 {
        reporter.beat();
        assert!(health.verdict(Probe::Ready).passing && health.verdict(Probe::Live).passing);
        sleep(4 * SECOND).await;
        assert!(!health.verdict(Probe::Live).passing);
        let check = health.check_state("loop").unwrap();
        assert_eq!(check.status(), CheckStatus::Unhealthy);
        assert_eq!(check.reason(), "no heartbeat within 3s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_loop_that_hangs_before_its_first_beat_fails() {
    let (health, _reporter) = node();
    sleep(4 * SECOND).await;
    assert!(!health.verdict(Probe::Live).passing);
    assert!(!health.verdict(Probe::Startup).passing);
}

#[tokio::test(start_paused = true)]
async fn a_suspension_grants_one_more_period() {
    let (health, reporter) = node();
    reporter.beat();
    advance(60 * SECOND).await;
    sleep(2 * SECOND).await;
    assert!(health.verdict(Probe::Live).passing);
    assert_eq!(
        health.check_state("loop").unwrap().status(),
        CheckStatus::Unknown
    );
    sleep(2 * SECOND).await;
    assert!(!health.verdict(Probe::Live).passing);
}
