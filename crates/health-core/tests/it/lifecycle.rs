//! The lifecycle of a node: when it leaves `Starting`, and that it never leaves `Stopping`.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use health_core::{
    CheckExt, Error, Health, NodeStatus, Outcome, Probe, Probes, ReporterSpec, check_fn,
    model::{Cause, Lifecycle},
};
use tokio::time::sleep;

use crate::support::{ManualCheck, Meter, check, metered, ms, secs, settle};

/// Health, ready, live, startup: whether they pass.
fn passing(health: &Health) -> [bool; 4] {
    [Probe::Health, Probe::Ready, Probe::Live, Probe::Startup]
        .map(|probe| health.verdict(probe).passing)
}

const STARTING: [bool; 4] = [false, false, true, false];
const RUNNING: [bool; 4] = [true; 4];

#[tokio::test(start_paused = true)]
async fn it_runs_after_startup_checks_passed_and_critical_checks_have_a_result() {
    let health = Health::new();
    let manual = ManualCheck::new(|| Outcome::unhealthy("migrating"));
    health
        .register(
            manual
                .check("migration")
                .interval(secs(1))
                .startup()
                .probes(Probe::Startup),
        )
        .unwrap();

    let slow = check_fn("db", |_| async {
        sleep(secs(5)).await;
        Outcome::unhealthy("down")
    });
    health
        .register(slow.interval(secs(1)).timeout(secs(60)).critical())
        .unwrap();

    health
        .register(check_fn("cache", |_| pending::<()>()).timeout(secs(5000)))
        .unwrap();
    let uncounted = check_fn("uncounted", |_| pending::<()>()).critical();
    health
        .register(uncounted.probes(Probes::NONE).timeout(secs(5000)))
        .unwrap();
    let part = health
        .register_reporter(ReporterSpec::new("part").critical())
        .unwrap();
    assert_eq!(passing(&health), STARTING, "not started yet");

    health.start().unwrap();
    sleep(secs(20)).await;
    assert_eq!(passing(&health), STARTING);
    let message = health.verdict(Probe::Startup).message;
    assert!(message.contains("migration") && message.contains("part"));
    assert!(!message.contains("db") && !message.contains("cache"));

    manual.set(|| Outcome::degraded("slow"));
    sleep(secs(2)).await;
    assert_eq!(passing(&health), STARTING, "the reporter has not reported");

    part.set_unhealthy("soon");
    assert_eq!(health.lifecycle(), Lifecycle::Running);
    assert_eq!(
        passing(&health),
        [false, false, true, true],
        "started, and unhealthy: a first result need not be a good one"
    );

    // A startup check has to pass only once.
    manual.set(|| Outcome::unhealthy("migrating again"));
    sleep(secs(5)).await;
    assert!(health.verdict(Probe::Startup).passing);
}

#[tokio::test(start_paused = true)]
async fn removed_and_disabled_checks_are_not_awaited() {
    let health = Health::new();
    let hung = || check_fn("hung", |_| pending::<()>()).timeout(secs(5000));
    health.register(hung().critical()).unwrap();
    health.register(hung().named("two").critical()).unwrap();
    health.register(hung().named("three").startup()).unwrap();
    health.start().unwrap();
    sleep(secs(1)).await;

    health.disable("hung").unwrap();
    health.unregister("two").unwrap();
    assert_eq!(health.lifecycle(), Lifecycle::Starting);

    health.replace(check_fn("three", |_| async {})).unwrap();
    assert_eq!(health.lifecycle(), Lifecycle::Running);
    assert_eq!(passing(&health), RUNNING);
}

#[tokio::test(start_paused = true)]
async fn only_checks_for_liveness_fail_it_during_the_start() {
    let health = Health::new();
    let manual = ManualCheck::new(|| false.into());
    health
        .register(manual.check("deadlock").interval(secs(1)).live().critical())
        .unwrap();
    health
        .register(check_fn("db", |_| async { false }).critical())
        .unwrap();
    health
        .register(
            check_fn("hung", |_| pending::<()>())
                .timeout(secs(9000))
                .startup(),
        )
        .unwrap();

    health.start().unwrap();
    assert!(health.verdict(Probe::Live).passing, "no evidence yet");
    settle().await;
    assert!(!health.verdict(Probe::Live).passing);

    manual.set(|| true.into());
    sleep(secs(2)).await;
    assert!(health.verdict(Probe::Live).passing);
}

#[tokio::test(start_paused = true)]
async fn a_non_critical_check_that_is_added_to_a_running_node_has_a_grace_period() {
    let health = Health::new();
    health.start().unwrap();
    let hung = check_fn("hung", |_| pending::<()>());
    let hung = hung.timeout(secs(20)).initial_delay(secs(5));
    health.register(hung).unwrap();

    sleep(ms(24_990)).await;
    assert_eq!(health.report().status, NodeStatus::Healthy);
    assert_eq!(&*health.report().message, "no checks");

    sleep(ms(20)).await;
    assert_eq!(health.report().status, NodeStatus::Degraded);
    assert_eq!(passing(&health), RUNNING);
}

#[tokio::test(start_paused = true)]
async fn a_check_that_runs_at_the_end_keeps_its_last_result() {
    let health = Health::new();
    let runs = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&runs);
    let check = check_fn("db", move |_| {
        let is_first = count.fetch_add(1, Ordering::Relaxed) == 0;
        async move {
            if !is_first {
                pending::<()>().await;
            }
        }
    });
    health
        .register(check.interval(secs(10)).timeout(secs(2)))
        .unwrap();

    health.start().unwrap();
    while runs.load(Ordering::Relaxed) < 2 {
        sleep(secs(1)).await;
    }

    health.stop().await;
    sleep(secs(3)).await;
    let state = health.check_state("db").unwrap();
    assert_eq!(
        (state.runs(), state.cause()),
        (1, Cause::Reported),
        "{state:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_stopping_node_stays_stopping() {
    let health = Health::new();
    let manual = ManualCheck::new(Outcome::healthy);
    health
        .register(manual.check("db").interval(secs(1)).critical().live())
        .unwrap();

    health.start().unwrap();
    health.run_now("db").await.unwrap();
    assert_eq!(passing(&health), RUNNING);

    health.begin_shutdown();
    let stopping = [false, false, true, true];
    for attempt in 0..8 {
        match attempt {
            0 => health.start().unwrap(),
            1 => health
                .replace(manual.check("db").interval(secs(1)))
                .unwrap(),
            2 => health.disable("db").unwrap(),
            3 => health.enable("db").unwrap(),
            4 => health.register(check_fn("new", |_| async {})).unwrap(),
            5 => health.begin_shutdown(),
            6 => manual.set(|| false.into()),
            _ => health.unregister("db").unwrap(),
        }
        sleep(secs(3)).await;
        assert_eq!(passing(&health), stopping, "attempt {attempt}");
        assert_eq!(health.report().status, NodeStatus::Stopping);
        assert_eq!(health.lifecycle(), Lifecycle::Stopping);
    }
    assert!(
        check(&health, "new").runs() > 0,
        "checks run until the stop"
    );

    health.stop().await;
    // Streams that are open would keep a server from ending.
    health.streams_closed().await;
    assert_eq!(health.lifecycle(), Lifecycle::Stopped);

    health.begin_shutdown();
    health.stop().await;
    health.start().unwrap();
    assert_eq!(health.lifecycle(), Lifecycle::Stopped);
    assert_eq!(passing(&health), stopping);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_that_overruns_its_deadline_fails_liveness() {
    let health = Health::new();
    health.start().unwrap();
    health_core::integration::shutdown::begin_shutdown_deferring_logs(&health, secs(30)).write();
    // A later call can only bring the deadline forward.
    health_core::integration::shutdown::begin_shutdown_deferring_logs(&health, secs(1000)).write();
    health.begin_shutdown();

    sleep(ms(29_990)).await;
    assert!(health.verdict(Probe::Live).passing);

    sleep(ms(20)).await;
    let verdict = health.verdict(Probe::Live);
    assert_eq!(
        (verdict.passing, verdict.status),
        (false, NodeStatus::Stopping)
    );
    assert!(verdict.message.contains("overrun"), "{verdict:?}");

    let health = Health::new();
    health.start().unwrap();
    health.begin_shutdown();
    health_core::integration::shutdown::begin_shutdown_deferring_logs(&health, secs(5)).write();
    sleep(secs(6)).await;
    assert!(!health.verdict(Probe::Live).passing);
}

#[tokio::test(start_paused = true)]
async fn a_start_after_the_begin_of_a_shutdown_runs_no_checks() {
    let health = Health::new();
    let meter = Meter::default();
    health.register(metered("db", &meter, || async {})).unwrap();

    health.begin_shutdown();
    health.start().unwrap();
    sleep(secs(100)).await;
    assert_eq!(meter.runs(), 0);
    assert_eq!(passing(&health), [false, false, true, false]);
    assert_eq!(health.verdict(Probe::Startup).status, NodeStatus::Stopping);

    health.stop().await;
    health.start().unwrap();
    assert_eq!(health.lifecycle(), Lifecycle::Stopped);
}

#[test]
fn errors_of_start() {
    let health = Health::new();
    health
        .register(check_fn("db", |_| async {}).critical())
        .unwrap();
    health
        .register_group(health_core::Group::listed("g", ["db", "unknown"]))
        .unwrap();
    assert_eq!(health.start(), Err(Error::NoRuntime));

    crate::support::paused_runtime().block_on(async {
        let refused = health.start();
        let Err(Error::UnknownMember { group, check, .. }) = refused else {
            panic!("{refused:?}");
        };
        assert_eq!([group, check], ["g", "unknown"]);
        assert_eq!(health.lifecycle(), Lifecycle::Starting);

        health.register(check_fn("unknown", |_| async {})).unwrap();
        health.start().unwrap();
        health.start().unwrap();
        health.run_now("db").await.unwrap();
        health.start().unwrap();
        health.stop().await;
        health.start().unwrap();
    });
}

#[test]
fn reads_need_no_runtime() {
    let health = Health::builder().node_id("node-1").version("1.4.2").build();
    health
        .register(check_fn("db", |_| async { Outcome::degraded("slow") }).tag("t"))
        .unwrap();
    health
        .register_group(health_core::Group::tagged("g", "t"))
        .unwrap();

    let read = |status: NodeStatus, message: &str| {
        let report = health.report();
        assert_eq!((report.status, report.checks.len()), (status, 1));
        assert_eq!((&*report.node_id, &*report.version), ("node-1", "1.4.2"));
        assert_eq!(check(&health, "db").message(), message);
        assert_eq!(health.report().checks.len(), 1);
        assert_eq!(health.group_report("g").unwrap().status, status);
        assert!(!health.verdict(Probe::Ready).passing);
        assert!(health.check_state("unknown").is_none() && health.history("unknown").is_none());
        assert!(health.group_verdict("unknown").is_none());
    };
    read(NodeStatus::Starting, "");

    let meter = Meter::default();
    crate::support::paused_runtime().block_on(async {
        health.start().unwrap();
        health.run_now("db").await.unwrap();
        health.stop().await;
        read(NodeStatus::Stopping, "slow");
        health
            .register(metered("late", &meter, || async {}).interval(ms(1)))
            .unwrap();
        sleep(secs(5)).await;
    });
    assert_eq!(meter.runs(), 0, "nothing runs after the stop");

    health.unregister("late").unwrap();
    read(NodeStatus::Stopping, "slow");
}
