//! Results expire, even if the scheduler is dead.

use std::sync::Arc;

use health_core::{
    Aggregation, CheckExt, CheckStatus, Group, Health, NodeStatus, Outcome, Probe, ReporterSpec,
    check_fn, model::Cause,
};
use tokio::time::sleep;

use crate::support::{check, ms, paused_runtime, secs, settle};

/// A node whose runtime has ended.
fn orphaned(setup: impl FnOnce(&Health)) -> Health {
    let runtime = paused_runtime();
    runtime.block_on(async {
        let health = Health::new();
        setup(&health);
        health.start().unwrap();
        sleep(secs(15)).await;
        health
    })
}

/// Reads the node after `seconds`, on another runtime.
fn later(seconds: u64, read: impl FnOnce()) {
    paused_runtime().block_on(async {
        tokio::time::advance(secs(seconds)).await;
        read();
    });
}

#[test]
fn all_reads_show_that_a_result_is_stale() {
    let health = orphaned(|health| {
        let db = check_fn("db", |_| async { Outcome::healthy().detail("n", 1) });
        let db = db.interval(secs(10)).timeout(secs(1)).critical().live();
        health.register(db.tag("storage")).unwrap();
        health
            .register_group(Group::tagged("storage", "storage"))
            .unwrap();
    });

    // The last run was at 10 s or later, and its result is valid for 31 s.
    later(20, || {
        assert!(check(&health, "db").is_healthy());
        assert!(health.verdict(Probe::Ready).passing);
        let report = health.report();
        assert_eq!(report.status, NodeStatus::Healthy);
        assert!(Arc::ptr_eq(&report, &health.report()));
    });

    let fresh = health.report();
    later(60, || {
        for probe in [Probe::Ready, Probe::Health] {
            let verdict = health.verdict(probe);
            assert_eq!(
                (verdict.passing, verdict.status),
                (false, NodeStatus::Unhealthy)
            );
            assert!(verdict.message.contains("no fresh result"));
        }
        assert!(
            health.verdict(Probe::Live).passing,
            "a stale result does not fail liveness"
        );
        assert!(health.verdict(Probe::Startup).passing, "it has passed once");

        let state = check(&health, "db");
        assert_eq!(
            (state.status(), state.cause()),
            (CheckStatus::Unknown, Cause::Stale)
        );
        assert_eq!(state.status(), CheckStatus::Unknown);
        assert!(state.reason().contains("max age"), "{}", state.reason());
        assert!(state.details().is_some(), "the last details stay visible");

        let report = health.report();
        assert!(report.revision > fresh.revision);
        assert_eq!(report.status, NodeStatus::Unhealthy);
        assert_eq!(report.check("db").unwrap().cause(), Cause::Stale);
        assert!(Arc::ptr_eq(&report, &health.report()));
        assert!(!health.group_verdict("storage").unwrap().passing);
        let group = health.group_report("storage").unwrap();
        assert_eq!(group.status, NodeStatus::Unhealthy);
    });
}

#[test]
fn the_effect_of_a_stale_result_depends_on_the_impact() {
    type Setup = fn(health_core::Registration) -> health_core::Registration;
    for (setup, expected) in [
        ((|c| c.critical()) as Setup, NodeStatus::Unhealthy),
        (|c| c, NodeStatus::Degraded),
        (|c| c.informational(), NodeStatus::Healthy),
        (|c| c.critical().disabled(), NodeStatus::Healthy),
    ] {
        let health = orphaned(|health| {
            let check = check_fn("part", |_| async {}).interval(secs(1));
            health.register(setup(check)).unwrap();
        });
        later(100, || {
            assert_eq!(health.verdict(Probe::Health).status, expected);
            assert_eq!(health.report().status, expected);
        });
    }
}

#[test]
fn stale_results_count_in_each_aggregation() {
    for aggregation in [
        Aggregation::WorstOf,
        Aggregation::Any,
        Aggregation::Quorum(1),
        Aggregation::score(),
    ] {
        let runtime = paused_runtime();
        let health = runtime.block_on(async {
            let health = Health::new();
            let only = check_fn("only", |_| async {}).interval(secs(1));
            health.register(only.critical()).unwrap();
            health
                .register_group(Group::listed("all", ["only"]).aggregation(aggregation))
                .unwrap();
            health.start().unwrap();
            sleep(secs(5)).await;
            assert!(health.verdict(Probe::Ready).passing);
            health
        });
        drop(runtime);

        later(100, || {
            let verdict = health.group_verdict("all").unwrap();
            let report = health.group_report("all").unwrap();
            assert_ne!(verdict.status, NodeStatus::Healthy, "{aggregation:?}");
            if !matches!(aggregation, Aggregation::Score { .. }) {
                assert!(!verdict.passing, "{aggregation:?}");
            }
            assert_ne!(report.status, NodeStatus::Healthy, "{aggregation:?}");
        });
    }
}

#[test]
fn a_critical_group_expires_with_its_members() {
    let runtime = paused_runtime();
    let health = runtime.block_on(async {
        let health = Health::new();
        health.register(check_fn("east", |_| async {})).unwrap();
        health
            .register_group(Group::listed("dns", ["east"]).critical())
            .unwrap();
        health.start().unwrap();
        sleep(secs(5)).await;
        assert!(health.verdict(Probe::Ready).passing);
        health
    });
    drop(runtime);

    later(100, || {
        assert!(!health.verdict(Probe::Ready).passing);
        assert_eq!(health.report().status, NodeStatus::Unhealthy);
    });
}

#[test]
fn a_missing_first_result_counts_without_a_scheduler() {
    let health = orphaned(|_| {});
    assert!(health.verdict(Probe::Ready).passing);

    let late = check_fn("late", |_| async {}).timeout(secs(10));
    health.register(late).unwrap();
    let reporter = ReporterSpec::new("mute");
    let _mute = health.register_reporter(reporter).unwrap();

    later(4, || {
        assert_eq!(
            health.verdict(Probe::Ready).status,
            NodeStatus::Healthy,
            "still pending"
        );
        assert_eq!(check(&health, "late").cause(), Cause::Pending);
    });

    later(30, || {
        assert_eq!(health.verdict(Probe::Ready).status, NodeStatus::Degraded);
        assert_eq!(health.report().status, NodeStatus::Degraded);
        assert_eq!(check(&health, "late").cause(), Cause::Pending);
        assert_eq!(check(&health, "late").status(), CheckStatus::Unknown);
        assert_eq!(check(&health, "mute").status(), CheckStatus::Starting);
        assert!(health.verdict(Probe::Live).passing);
    });
}

#[tokio::test(start_paused = true)]
async fn a_stale_reporter_emits_a_transition_and_recovers_with_one_report() {
    let health = Health::new();
    let part = ReporterSpec::new("part").heartbeat(secs(30)).critical();
    let part = health.register_reporter(part).unwrap();
    health.start().unwrap();
    part.set_healthy();
    let mut events = health.subscribe();

    sleep(secs(31)).await;
    assert_eq!(check(&health, "part").cause(), Cause::Stale);
    let ready = health.verdict(Probe::Ready);
    assert!(!ready.passing);
    assert!(
        ready.message.contains("part"),
        "the sweeper has updated the verdict"
    );

    part.set_healthy();
    assert!(check(&health, "part").is_healthy());
    assert!(health.verdict(Probe::Ready).passing);

    let mut transitions = Vec::new();
    while transitions.len() < 2 {
        let event = events.next().await.unwrap();
        if let health_core::EventKind::Transition { check, from, .. } = &event.kind {
            transitions.push((*from, check.status()));
        }
    }
    assert_eq!(
        transitions,
        [
            (CheckStatus::Healthy, CheckStatus::Unhealthy),
            (CheckStatus::Unhealthy, CheckStatus::Healthy)
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn a_reporter_with_timely_heartbeats_is_never_stale() {
    for (ttl, beat) in [(1000, 900), (1000, 400), (200, 150), (3000, 2700)] {
        let health = Health::new();
        let spec = ReporterSpec::new("part").heartbeat(ms(ttl)).critical();
        let part = health.register_reporter(spec).unwrap();
        let gone = check_fn("gone", |_| async {}).interval(ms(ttl)).critical();
        health.register(gone.timeout(ms(ttl))).unwrap();
        health.start().unwrap();
        part.set_healthy();
        settle().await;

        // The expiry of its result must not affect the verdict any more.
        health.unregister("gone").unwrap();
        for now in 0..10 * ttl {
            if now % beat == 0 {
                part.beat();
            }
            let verdict = health.verdict(Probe::Ready);
            assert!(verdict.passing, "{ttl} ms, beat every {beat}: {now}");
            assert!(check(&health, "part").is_healthy());
            sleep(ms(1)).await;
        }
    }
}
