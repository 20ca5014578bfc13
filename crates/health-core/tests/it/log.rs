//! The log has each lasting state of a check, of readiness and of liveness.

use health_core::{
    CheckExt, EventKind, Health, NodeStatus, Outcome, Probe, ReporterSpec, check_fn,
};
use tokio::time::{advance, sleep};

use crate::support::{ManualCheck, paused_runtime, secs, settle};
use health_testkit::log::Log;

/// The value of a field of a line.
fn field<'a>(line: &'a str, name: &str) -> &'a str {
    let (_, rest) = line.split_once(&format!("{name}=\"")).unwrap();
    rest.split_once('"').unwrap().0
}

/// `from>to` of the lines with `part`; the two differ in every line of the log.
fn changes(log: &Log, part: &str) -> Vec<String> {
    for line in log.lines_with("from=") {
        assert_ne!(field(&line, "from"), field(&line, "to"), "{line}");
    }
    let lines = log.lines_with(part);
    let change = |line: &String| format!("{}>{}", field(line, "from"), field(line, "to"));
    lines.iter().map(change).collect()
}

#[tokio::test(start_paused = true)]
async fn every_state_that_lasts_is_logged_with_its_reason() {
    let log = Log::default();
    let _capture = log.capture();
    let health = Health::new();
    let manual = ManualCheck::new(Outcome::healthy);
    let loops = manual.check("loop").interval(secs(3_600)).critical().live();
    health.register(loops).unwrap();
    health.start().unwrap();
    settle().await;
    assert_eq!(changes(&log, "check="), [""; 0]);
    assert_eq!(changes(&log, "probe="), [""; 0]);
    // It flaps, and then stays unhealthy.
    for (healthy, lasts) in [(false, 2), (true, 2), (false, 1), (true, 1), (false, 37)] {
        manual.set(move || {
            if healthy {
                Outcome::healthy()
            } else {
                Outcome::unhealthy("stuck").with_error("at step 7")
            }
        });
        health.run_now("loop").await.unwrap();
        sleep(secs(lasts)).await;
    }
    for part in ["check=\"loop\"", "probe=\"ready\"", "probe=\"live\""] {
        assert_eq!(changes(&log, part), ["healthy>unhealthy"], "{}", log.text());
    }
    manual.set(Outcome::healthy);
    health.run_now("loop").await.unwrap();
    sleep(secs(2)).await;
    manual.set(|| Outcome::failed("at step 9"));
    health.run_now("loop").await.unwrap();
    sleep(secs(2)).await;
    manual.set(|| Outcome::degraded("slow").with_error("at step 10"));
    health.run_now("loop").await.unwrap();
    sleep(secs(30)).await;
    let expected = ["healthy>unhealthy", "unhealthy>healthy", "healthy>degraded"];
    assert_eq!(changes(&log, "check=\"loop\""), expected, "{}", log.text());
    assert_eq!(changes(&log, "probe=\"ready\""), expected, "{}", log.text());
    assert_eq!(
        changes(&log, "probe=\"live\""),
        expected[..2],
        "{}",
        log.text()
    );
    let last = log.lines_with("to=\"degraded\"");
    assert!(
        last[0].contains("slow") && last[0].contains("at step 10"),
        "{last:?}"
    );
    assert!(last[0].contains("suppressed=1"), "{last:?}");
    assert!(
        last[1].contains("1 of 1 check not healthy: loop"),
        "{last:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn stale_results_and_recoveries_are_logged() {
    let log = Log::default();
    let _capture = log.capture();
    let health = Health::new();
    let db = ReporterSpec::new("db").heartbeat(secs(60)).critical();
    let db = health.reporter(db).unwrap();
    health.start().unwrap();
    db.set_healthy();
    sleep(secs(600)).await;
    db.set_healthy();
    sleep(secs(20)).await;
    let expected = ["healthy>unhealthy", "unhealthy>healthy"];
    assert_eq!(changes(&log, "check=\"db\""), expected, "{}", log.text());
    assert_eq!(changes(&log, "probe=\"ready\""), expected, "{}", log.text());
}

#[tokio::test(start_paused = true)]
async fn the_recovery_of_a_replaced_check_is_logged() {
    let log = Log::default();
    let _capture = log.capture();
    let health = Health::new();
    health
        .register(check_fn("db", |_| async { false }))
        .unwrap();
    health.start().unwrap();
    sleep(secs(20)).await;
    health.replace(check_fn("db", |_| async { true })).unwrap();
    sleep(secs(20)).await;
    let expected = ["unknown>unhealthy", "unhealthy>healthy"];
    assert_eq!(changes(&log, "check=\"db\""), expected, "{}", log.text());
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_past_its_deadline_fails_liveness_and_is_logged() {
    let log = Log::default();
    let _capture = log.capture();
    let health = Health::new();
    health.start().unwrap();
    let mut events = health.subscribe();
    health.begin_shutdown_within(secs(30));
    sleep(secs(29)).await;
    assert_eq!(changes(&log, "probe=\"live\""), [""; 0]);
    sleep(secs(2)).await;
    assert!(!health.verdict(Probe::Live).passing);
    let lines = log.lines_with("probe=\"live\"");
    assert_eq!(changes(&log, "probe=\"live\""), ["healthy>unhealthy"]);
    assert!(lines[0].contains("overrun its deadline"), "{lines:?}");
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
    let _capture = log.capture();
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
        let before = log.text();
        assert_eq!(health.report().status, NodeStatus::Unhealthy);
        assert_eq!(log.text(), before);
        health.begin_shutdown();
        assert_eq!(changes(&log, "check=\"db\""), ["healthy>unknown"]);
    });
}

#[tokio::test(start_paused = true)]
async fn a_check_that_is_disabled_or_replaced_drops_the_line_that_is_due() {
    for replaced in [false, true] {
        let log = Log::default();
        let _capture = log.capture();
        let health = Health::new();
        let manual = ManualCheck::new(Outcome::healthy);
        health
            .register(manual.check("db").interval(secs(1)))
            .unwrap();
        health.start().unwrap();
        sleep(secs(20)).await;
        manual.set(|| false.into());
        sleep(secs(3)).await;
        manual.set(|| true.into());
        sleep(secs(3)).await;
        // The line on its recovery is due in 4 s.
        if replaced {
            let slow = check_fn("db", |_| sleep(secs(60))).timeout(secs(90));
            health.replace(slow).unwrap();
        } else {
            health.disable("db").unwrap();
        }
        sleep(secs(30)).await;
        let expected = ["healthy>unhealthy"];
        assert_eq!(changes(&log, "check="), expected, "{}", log.text());
        health.enable("db").unwrap();
        sleep(secs(60)).await;
        let expected = ["healthy>unhealthy", "unhealthy>healthy"];
        assert_eq!(changes(&log, "check="), expected, "{}", log.text());
    }
}

#[tokio::test(start_paused = true)]
async fn a_delayed_line_has_the_present_reason() {
    let log = Log::default();
    let _capture = log.capture();
    let health = Health::new();
    let [first, second] = ["first", "second"].map(|name| {
        let part = health.reporter(ReporterSpec::new(name).critical()).unwrap();
        part.set_unhealthy("not yet");
        part
    });
    health.start().unwrap();
    sleep(secs(20)).await;
    first.set_healthy();
    second.set_healthy();
    sleep(secs(1)).await;
    first.set_unhealthy("gone");
    sleep(secs(1)).await;
    second.set_unhealthy("gone");
    first.set_healthy();
    sleep(secs(20)).await;
    let lines = log.lines_with("probe=\"ready\"");
    let last = lines.last().unwrap();
    assert!(last.contains("to=\"unhealthy\""), "{lines:?}");
    assert!(
        last.contains("1 of 2 checks not healthy: second"),
        "{lines:?}"
    );
}
