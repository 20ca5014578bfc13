//! Reporters, also after their handles were dropped.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use health_core::{
    CheckStatus, Error, Health, NodeStatus, Outcome, Probe, Reporter, ReporterSpec, check_fn,
    model::{Cause, Lifecycle},
};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::support::{check, ms, secs, settle};

fn shown(health: &Health, name: &str) -> (CheckStatus, Cause) {
    let state = check(health, name);
    assert_eq!(
        health.report().check(name).unwrap().status(),
        state.status(),
        "the report says the same"
    );
    (state.status(), state.cause())
}

/// A running node with one critical reporter that is ready.
fn node(spec: ReporterSpec) -> (Health, Reporter) {
    let health = Health::new();
    let part = health.register_reporter(spec.critical()).unwrap();
    health.start().unwrap();
    part.set_healthy();
    assert_eq!(health.lifecycle(), Lifecycle::Running);
    assert!(health.verdict(Probe::Ready).passing);
    (health, part)
}

#[tokio::test(start_paused = true)]
async fn reports_change_the_status() {
    let (health, part) = node(ReporterSpec::new("part").history(3));

    for (report, expected, passing) in [
        (
            Box::new(|part: &Reporter| part.set_degraded("slow")) as Box<dyn Fn(&Reporter)>,
            (CheckStatus::Degraded, Cause::Reported),
            true,
        ),
        (
            Box::new(|part| part.set_unhealthy("full")),
            (CheckStatus::Unhealthy, Cause::Reported),
            false,
        ),
        (
            Box::new(|part| part.set_stopping("bye")),
            (CheckStatus::Stopping, Cause::Reported),
            false,
        ),
        (
            Box::new(Reporter::set_healthy),
            (CheckStatus::Healthy, Cause::Reported),
            true,
        ),
    ] {
        report(&part);
        assert_eq!(shown(&health, "part"), expected);
        assert_eq!(health.verdict(Probe::Ready).passing, passing);
    }

    part.report(Outcome::degraded("queue").detail("depth", 83));
    part.set_healthy();
    let state = check(&health, "part");
    assert_eq!(json!(state.details()), json!({"depth": 83}));
    assert_eq!(health.history("part").unwrap().entries.len(), 3);
    assert!(state.is_reporter() && !state.spec().name().is_empty());

    // It needs no heartbeat, and `run_now` returns the latest state.
    sleep(secs(100_000)).await;
    assert_eq!(health.run_now("part").await.unwrap().runs(), state.runs());
    assert!(check(&health, "part").is_healthy());
}

#[tokio::test(start_paused = true)]
async fn a_dropped_handle_is_shown() {
    // Dropped.
    let (health, part) = node(ReporterSpec::new("part"));
    drop(part);
    assert_eq!(
        shown(&health, "part"),
        (CheckStatus::Stopped, Cause::Dropped)
    );
    assert_eq!(
        check(&health, "part").reason(),
        "the part of the service that reported it has ended"
    );
    assert!(!health.verdict(Probe::Ready).passing);

    // Dropped by a panic.
    let (health, part) = node(ReporterSpec::new("part"));
    let unwound = catch_unwind(AssertUnwindSafe(move || {
        part.set_degraded("getting worse");
        panic!("with {part:?}");
    }));
    assert!(unwound.is_err());
    assert_eq!(
        shown(&health, "part"),
        (CheckStatus::Panicked, Cause::Panic)
    );
    assert!(!health.verdict(Probe::Ready).passing);

    // Its task aborted, or panicked.
    for (panics, expected) in [
        (false, (CheckStatus::Stopped, Cause::Dropped)),
        (true, (CheckStatus::Panicked, Cause::Panic)),
    ] {
        let (health, part) = node(ReporterSpec::new("part").heartbeat(secs(10)));
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            loop {
                sleep(secs(1)).await;
                part.beat();
                assert!(!panics, "as planned");
            }
        });

        sleep(ms(500)).await;
        if !panics {
            tasks.abort_all();
        }
        assert!(tasks.join_next().await.unwrap().is_err());
        assert_eq!(shown(&health, "part"), expected);

        sleep(secs(1000)).await;
        assert_eq!(shown(&health, "part"), expected, "it does not become stale");
    }
}

#[tokio::test(start_paused = true)]
async fn a_reporter_without_a_heartbeat_is_unhealthy_until_the_next_one() {
    let (health, part) = node(ReporterSpec::new("part").heartbeat(secs(10)));
    for _ in 0..10 {
        sleep(secs(9)).await;
        part.beat();
        assert!(check(&health, "part").is_healthy());
        assert!(health.verdict(Probe::Ready).passing);
    }

    let runs = check(&health, "part").runs();
    sleep(secs(10) + ms(5)).await;
    assert_eq!(
        shown(&health, "part"),
        (CheckStatus::Unhealthy, Cause::Stale)
    );
    assert!(!health.verdict(Probe::Ready).passing);

    part.beat();
    assert_eq!(
        shown(&health, "part"),
        (CheckStatus::Healthy, Cause::Reported)
    );
    assert!(health.verdict(Probe::Ready).passing);
    assert_eq!(check(&health, "part").runs(), runs, "a beat is no report");

    sleep(secs(9)).await;
    part.set_degraded("slow");
    sleep(secs(9)).await;
    assert_eq!(shown(&health, "part").0, CheckStatus::Degraded);
}

/// A beat comes after a reader found it stale, but before the sweeper did.
#[tokio::test(start_paused = true)]
async fn a_late_heartbeat_changes_the_report() {
    let health = Health::new();
    let spec = ReporterSpec::new("part").heartbeat(secs(10));
    let part = health.register_reporter(spec.informational()).unwrap();
    health.start().unwrap();
    part.set_healthy();
    settle().await;

    // No task runs during an advance of one poll.
    let mut advance = Box::pin(tokio::time::advance(secs(11)));
    let _ = std::future::poll_fn(|cx| {
        use std::future::Future;
        std::task::Poll::Ready(advance.as_mut().poll(cx).is_ready())
    })
    .await;
    assert_eq!(health.report().check("part").unwrap().cause(), Cause::Stale);

    part.beat();
    assert!(check(&health, "part").is_healthy());
    assert!(health.report().check("part").unwrap().is_healthy());
    settle().await;
    assert!(health.report().check("part").unwrap().is_healthy());
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_does_not_revive_a_stopping_reporter() {
    let health = Health::new();
    let spec = ReporterSpec::new("part").heartbeat(secs(10)).critical();
    let part = health.register_reporter(spec).unwrap();
    health.start().unwrap();
    part.set_stopping("bye");
    part.beat();
    sleep(secs(100)).await;
    assert_eq!(shown(&health, "part").0, CheckStatus::Stopping);
}

#[tokio::test(start_paused = true)]
async fn a_name_is_free_after_its_handle_was_dropped() {
    let (health, part) = node(ReporterSpec::new("part"));
    let taken = || Some(Error::Taken("part".to_owned()));
    let reporter = || health.register_reporter(ReporterSpec::new("part").critical());
    let check_of_it = || health.register(check_fn("part", |_| async {}));

    assert_eq!(reporter().err(), taken());
    assert_eq!(check_of_it().err(), taken());

    part.set_stopping("bye");
    assert_eq!(reporter().err(), taken(), "the handle still exists");

    drop(part);
    assert_eq!(
        check_of_it().err(),
        taken(),
        "only another reporter can take the name"
    );

    let again = reporter().unwrap();
    assert_eq!(
        shown(&health, "part"),
        (CheckStatus::Starting, Cause::Pending)
    );
    assert!(
        !health.verdict(Probe::Ready).passing,
        "the last reporter has stopped"
    );

    again.set_healthy();
    assert_eq!(check(&health, "part").runs(), 1);
    assert!(health.verdict(Probe::Ready).passing);
    assert_eq!(health.report().checks.len(), 1);

    // The handle of an unregistered reporter does not affect the next one.
    health.unregister("part").unwrap();
    let third = reporter().unwrap();
    third.set_healthy();
    again.set_unhealthy("old handle");
    drop(again);
    assert!(check(&health, "part").is_healthy());
    assert_eq!(reporter().err(), taken());
    drop(third);
}

#[tokio::test(start_paused = true)]
async fn a_reporter_without_a_report_counts_after_its_grace_period() {
    let (health, _part) = node(ReporterSpec::new("part"));
    let _silent = health.register_reporter(ReporterSpec::new("silent"));
    assert_eq!(health.report().status, NodeStatus::Healthy);
    sleep(secs(6)).await;
    assert_eq!(health.report().status, NodeStatus::Degraded);
    assert_eq!(
        shown(&health, "silent"),
        (CheckStatus::Starting, Cause::Pending)
    );
}

#[tokio::test(start_paused = true)]
async fn a_frozen_reporter_keeps_its_last_report() {
    let (health, part) = node(ReporterSpec::new("migration").heartbeat(secs(1)));
    sleep(ms(500)).await;
    part.freeze();
    sleep(secs(1000)).await;
    assert!(check(&health, "migration").is_healthy());
    assert!(health.verdict(Probe::Ready).passing);

    // Freezing a stale reporter restores its last report.
    let spec = ReporterSpec::new("slow").heartbeat(secs(1));
    let part = health.register_reporter(spec).unwrap();
    part.set_degraded("late");
    sleep(secs(2)).await;
    assert_eq!(shown(&health, "slow").1, Cause::Stale);
    part.freeze();
    assert_eq!(shown(&health, "slow").0, CheckStatus::Degraded);
}

#[test]
fn reports_need_no_runtime_and_come_from_any_thread() {
    let health = Health::new();
    let part = Arc::new(health.register_reporter(ReporterSpec::new("part")).unwrap());

    std::thread::scope(|scope| {
        for i in 0..8 {
            let part = Arc::clone(&part);
            scope.spawn(move || {
                for _ in 0..1000 {
                    part.set_degraded(format!("from {i}"));
                    part.beat();
                }
                part.set_healthy();
            });
        }
    });

    let state = check(&health, "part");
    assert!(state.runs() == 8 * 1001 && state.is_healthy());

    drop(part);
    assert_eq!(check(&health, "part").status(), CheckStatus::Stopped);
}

#[tokio::test(start_paused = true)]
async fn a_report_without_expiry_survives_disabling() {
    let health = Health::new();
    health.start().unwrap();
    let part = health
        .register_reporter(ReporterSpec::new("part").critical())
        .unwrap();
    part.set_healthy();
    let done = health
        .register_reporter(ReporterSpec::new("done").critical())
        .unwrap();
    done.set_healthy();
    done.freeze();

    for name in ["part", "done"] {
        health.disable(name).unwrap();
        assert_eq!(health.check_state(name).unwrap().cause(), Cause::Disabled);
        health.enable(name).unwrap();
        assert!(health.check_state(name).unwrap().is_healthy(), "{name}");
    }
    assert!(health.verdict(Probe::Ready).passing);
    drop(part);
}
