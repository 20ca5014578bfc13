//! The log tells each change at once, unless it flaps or only a pending first result caused it.

use health_core::integration::shutdown::begin_shutdown_deferring_logs;
use health_core::{
    CheckExt, EventKind, Health, NodeStatus, Outcome, Probe, Reporter, ReporterSpec, check_fn,
};
use tokio::time::{advance, sleep};

use crate::support::{ManualCheck, paused_runtime, secs, settle};
use health_testkit::log::Log;

/// Returns the lines from the level INFO on that were written since its last call, without level
/// and target.
fn follow(log: &Log) -> impl FnMut() -> Vec<String> + use<'_> {
    let mut read = 0;
    move || {
        let lines = log.lines_with("health_core::log: ");
        let new = lines[read..].iter().filter(|line| !line.contains("DEBUG"));
        read = lines.len();
        new.map(|line| {
            line.split_once("health_core::log: ")
                .unwrap()
                .1
                .replace('"', "")
        })
        .collect()
    }
}

/// A ready node with a critical `db` reporter.
fn node() -> (Health, Reporter) {
    let health = Health::new();
    let db = health
        .register_reporter(ReporterSpec::new("db").critical())
        .unwrap();
    db.set_healthy();
    health.start().unwrap();
    (health, db)
}

#[tokio::test(start_paused = true)]
async fn changes_are_logged_at_once_in_their_order_and_with_their_reasons() {
    let log = Log::default();
    let (_capture, mut lines) = (log.capture(), follow(&log));
    let health = Health::new();
    let manual = ManualCheck::new(Outcome::healthy);
    let loops = manual.check("loop").interval(secs(3_600)).critical().live();
    health.register(loops).unwrap();
    health.start().unwrap();
    settle().await;
    assert_eq!(lines(), ["became ready"]);

    manual.set(|| Outcome::unhealthy("stuck").with_error("at step 7"));
    health.run_now("loop").await.unwrap();
    let expected = [
        "check is unhealthy check=loop reason=stuck error=at step 7",
        "no longer ready reason=loop: stuck",
        "liveness is failing reason=loop: stuck",
    ];
    assert_eq!(lines(), expected);

    manual.set(|| Outcome::degraded("slow"));
    health.run_now("loop").await.unwrap();
    let expected = [
        "check is degraded check=loop reason=slow",
        "the node is still degraded reason=1 of 1 check not healthy: loop",
        "became ready",
        "liveness recovered",
    ];
    assert_eq!(lines(), expected);

    manual.set(Outcome::healthy);
    health.run_now("loop").await.unwrap();
    let expected = ["check recovered check=loop", "the node is healthy again"];
    assert_eq!(lines(), expected);
    health.stop().await;
    assert_eq!(lines(), ["shutting down"]);
}

#[tokio::test(start_paused = true)]
async fn flapping_is_summarized_with_the_last_state_even_if_the_node_stops() {
    for stops in [false, true] {
        let log = Log::default();
        let (_capture, mut lines) = (log.capture(), follow(&log));
        let (health, db) = node();
        sleep(secs(60)).await;
        for _ in 0..500 {
            db.set_unhealthy("refused");
            db.set_healthy();
        }
        db.set_unhealthy("gone");
        assert_eq!(lines().len(), 1 + 6 + 6, "{}", log.text());
        let mut expected = vec![
            "check is flapping, and is now unhealthy check=db changes=995 reason=gone",
            "readiness is flapping, and is now unhealthy changes=995 reason=db: gone",
        ];
        if stops {
            health.stop().await;
            expected.push("shutting down");
        }
        sleep(secs(11)).await;
        assert_eq!(lines(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_state_of_a_flapping_check_is_a_warning_even_if_it_is_healthy_and_removed() {
    let log = Log::default();
    let _capture = log.capture();
    let (health, db) = node();
    for _ in 0..10 {
        db.set_unhealthy("refused");
        db.set_healthy();
    }
    health.unregister("db").unwrap();
    let summaries = log.lines_with("check is flapping, and is now healthy");
    assert!(summaries[0].contains("WARN"), "{summaries:?}");
}

#[tokio::test(start_paused = true)]
async fn a_pending_first_result_is_logged_only_if_it_is_late_or_ends_readiness() {
    let log = Log::default();
    let (_capture, mut lines) = (log.capture(), follow(&log));
    let health = Health::new();
    let slow = check_fn("slow", |_| sleep(secs(20))).timeout(secs(30));
    health.register(slow.interval(secs(3_600))).unwrap();
    health.start().unwrap();
    assert_eq!(health.report().status, NodeStatus::Degraded);
    sleep(secs(60)).await;
    assert_eq!(lines(), ["became ready"]);

    let _mute = health.register_reporter(ReporterSpec::new("mute")).unwrap();
    sleep(secs(6)).await;
    let degraded = "the node is degraded reason=1 of 2 checks not healthy: mute (no result yet)";
    assert_eq!(lines(), [degraded]);

    let _late = health.register_reporter(ReporterSpec::new("late").critical());
    let unready = "no longer ready reason=starting: waiting for late";
    assert_eq!(lines(), [unready]);
}

#[tokio::test(start_paused = true)]
async fn a_reporter_that_is_dropped_before_the_start_is_logged_only_if_the_node_starts() {
    let log = Log::default();
    let (_capture, mut lines) = (log.capture(), follow(&log));
    let health = Health::new();
    drop(health.register_reporter(ReporterSpec::new("ingest")));
    assert_eq!(lines(), [""; 0]);
    health.start().unwrap();
    assert!(lines()[0].starts_with("check has stopped check=ingest"));
}

#[tokio::test(start_paused = true)]
async fn a_missed_heartbeat_is_logged_without_a_reader() {
    let log = Log::default();
    let (_capture, mut lines) = (log.capture(), follow(&log));
    let health = Health::new();
    let db = ReporterSpec::new("db").heartbeat(secs(60)).critical();
    let db = health.register_reporter(db).unwrap();
    health.start().unwrap();
    db.set_healthy();
    sleep(secs(600)).await;
    let expected = [
        "became ready",
        "check is unhealthy check=db reason=no heartbeat within 60 s",
        "no longer ready reason=db: no heartbeat within 60 s",
    ];
    assert_eq!(lines(), expected);
}

#[tokio::test(start_paused = true)]
async fn the_recovery_of_a_replaced_or_enabled_check_is_logged() {
    let log = Log::default();
    let (_capture, mut lines) = (log.capture(), follow(&log));
    let health = Health::new();
    let db = |passes| check_fn("db", move |_| async move { passes }).informational();
    health.register(db(false)).unwrap();
    health.start().unwrap();
    settle().await;
    assert_eq!(lines().len(), 2, "{}", log.text());
    health.replace(db(true)).unwrap();
    settle().await;
    assert_eq!(lines(), ["check recovered check=db"]);
    health.disable("db").unwrap();
    assert_eq!(lines(), ["check was disabled check=db"]);
    health.enable("db").unwrap();
    settle().await;
    assert_eq!(lines(), ["check recovered check=db"]);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_past_its_deadline_fails_liveness_and_is_logged() {
    let log = Log::default();
    let (_capture, mut lines) = (log.capture(), follow(&log));
    let (health, _db) = node();
    let mut events = health.subscribe();
    begin_shutdown_deferring_logs(&health, secs(30)).write();
    sleep(secs(29)).await;
    assert_eq!(lines(), ["became ready"]);
    sleep(secs(2)).await;
    let overrun = "liveness is failing reason=stopping: the shutdown has overrun its deadline";
    assert_eq!(lines(), [overrun]);
    assert!(!health.verdict(Probe::Live).passing);
    let reason = async {
        loop {
            if let EventKind::Probe {
                probe: Probe::Live,
                passing: false,
                reason,
                ..
            } = &events.next().await.unwrap().kind
            {
                return reason.to_string();
            }
        }
    };
    assert!(reason.await.contains("overrun its deadline"));
}

/// The log may block, and readers must not wait for it.
#[test]
fn a_reader_does_not_write_the_log() {
    let log = Log::default();
    let (_capture, mut lines) = (log.capture(), follow(&log));
    let runtime = paused_runtime();
    let health = Health::new();
    let db = check_fn("db", |_| async { true }).interval(secs(10));
    health.register(db.critical()).unwrap();
    runtime.block_on(async {
        health.start().unwrap();
        sleep(secs(1)).await;
    });
    drop(runtime);
    paused_runtime().block_on(async {
        advance(secs(600)).await;
        assert!(!health.verdict(Probe::Ready).passing);
        assert_eq!(health.report().status, NodeStatus::Unhealthy);
        assert_eq!(lines(), ["became ready"]);
        health.begin_shutdown();
        let lines = lines();
        assert!(lines[0].starts_with("check has no current result check=db"));
        assert!(lines[1].starts_with("no longer ready"), "{lines:?}");
    });
}
