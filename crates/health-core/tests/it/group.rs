//! Groups and aggregations.

use std::assert_matches;
use std::sync::Arc;

use health_core::{
    Aggregation, CheckExt, Error, Group, Health, NodeStatus, Outcome, Probe, Registration,
    Reporter, ReporterSpec, Status, check_fn,
};
use tokio::time::sleep;

use crate::support::{ManualCheck, names, secs, settle};
use NodeStatus::{Degraded as D, Healthy as H, Unhealthy as U};

fn part(name: &str, status: Status) -> Registration {
    check_fn(name, move |_| async move { status }).critical()
}

fn verdict(health: &Health, group: &str) -> NodeStatus {
    let verdict = health.group_verdict(group).unwrap();
    assert_eq!(verdict.passing, verdict.status != NodeStatus::Unhealthy);
    assert_eq!(health.group_report(group).unwrap().status, verdict.status);
    verdict.status
}

#[tokio::test(start_paused = true)]
async fn by_tag_and_by_list() {
    let health = Health::new();
    health
        .register(part("db-1", Status::Healthy).tag("db"))
        .unwrap();
    health
        .register_group(Group::tagged("storage", "db"))
        .unwrap();
    health
        .register_group(Group::listed("pair", ["cache", "db-1"]))
        .unwrap();

    assert_eq!(
        health.register_group(Group::tagged("storage", "x")),
        Err(Error::Taken("storage".into()))
    );
    assert_matches!(
        health.register_group(Group::tagged("not a name", "x")),
        Err(Error::InvalidName(_))
    );

    health.register(part("cache", Status::Degraded)).unwrap();
    health.register(part("queue", Status::Unhealthy)).unwrap();
    let shard = ReporterSpec::new("shard").critical().tag("db");
    let shard = health.register_reporter(shard).unwrap();

    health.start().unwrap();
    shard.set_healthy();
    settle().await;
    assert_eq!(verdict(&health, "storage"), NodeStatus::Healthy);
    assert_eq!(verdict(&health, "pair"), NodeStatus::Degraded);
    assert_eq!(health.report().status, NodeStatus::Unhealthy);

    // Members are registered, disabled and unregistered later.
    health
        .register(part("db-2", Status::Unhealthy).tag("db"))
        .unwrap();
    assert_eq!(
        verdict(&health, "storage"),
        NodeStatus::Unhealthy,
        "pending"
    );
    settle().await;
    assert_eq!(verdict(&health, "storage"), NodeStatus::Unhealthy);

    health.disable("db-2").unwrap();
    assert_eq!(verdict(&health, "storage"), NodeStatus::Healthy);

    health.enable("db-2").unwrap();
    settle().await;
    assert_eq!(verdict(&health, "storage"), NodeStatus::Unhealthy);

    health.unregister("db-2").unwrap();
    assert_eq!(verdict(&health, "storage"), NodeStatus::Healthy);

    shard.set_unhealthy("full");
    assert_eq!(verdict(&health, "storage"), NodeStatus::Unhealthy);

    let report = health.group_report("storage").unwrap();
    let names: Vec<_> = report.checks.iter().map(|check| check.name()).collect();
    assert_eq!(names, ["db-1", "shard"]);
    assert!(Arc::ptr_eq(
        &report,
        &health.group_report("storage").unwrap()
    ));

    // A group that is added later counts the present results.
    health.register_group(Group::tagged("late", "db")).unwrap();
    assert_eq!(verdict(&health, "late"), NodeStatus::Unhealthy);

    let refused = health.register_group(Group::listed("later", ["unknown"]));
    let Err(Error::UnknownMember { group, check, .. }) = refused else {
        panic!("{refused:?}");
    };
    assert_eq!([group, check], ["later", "unknown"]);
    assert!(health.group_verdict("later").is_none());
}

#[tokio::test(start_paused = true)]
async fn aggregations() {
    use Status::{Degraded as d, Healthy as h, Unhealthy as u};
    for (name, aggregation, expected) in [
        ("worst", Aggregation::WorstOf, [H, D, U, U, H]),
        ("any", Aggregation::Any, [H, H, H, U, H]),
        ("two", Aggregation::Quorum(2), [H, D, U, U, H]),
        ("score", Aggregation::score(), [H, D, U, U, H]),
    ] {
        let rows: [&[Status]; 5] = [&[h, h], &[h, d], &[h, u], &[u, u], &[]];
        for (row, expected) in rows.into_iter().zip(expected) {
            let health = Health::new();
            for (i, status) in row.iter().enumerate() {
                let member = part(&format!("part-{i}"), *status).tag("all");
                health.register(member).unwrap();
            }
            let group = Group::tagged("g", "all").aggregation(aggregation);
            health.register_group(group).unwrap();
            health.start().unwrap();
            settle().await;

            // Without checks a node is healthy, and a group is not.
            let of_group = if row.is_empty() { U } else { expected };
            assert_eq!(verdict(&health, "g"), of_group, "{name} of {row:?}");
            let worst = row.iter().max().map_or(H, |status| (*status).into());
            assert_eq!(health.report().status, worst, "{name} of {row:?}");
            let ready = health.verdict(Probe::Ready);
            assert_eq!(ready.status, worst, "{name} of {row:?}");
            assert!(health.verdict(Probe::Live).passing);
        }
    }
}

fn message(health: &Health, group: &str) -> String {
    health.group_report(group).unwrap().message.to_string()
}

#[tokio::test(start_paused = true)]
async fn a_group_in_which_no_check_counts_is_unhealthy() {
    let health = Health::new();
    let any = || Aggregation::Any;
    for group in [
        Group::tagged("misspelt", "bd"),
        Group::tagged("misspelt-quorum", "bd").aggregation(Aggregation::Quorum(2)),
        Group::listed("none", [""; 0]).aggregation(any()),
        Group::tagged("informational", "info"),
        Group::tagged("storage", "db"),
    ] {
        health.register_group(group).unwrap();
    }
    let shown = part("version", Status::Healthy).informational().tag("info");
    health.register(shown).unwrap();
    health.start().unwrap();
    settle().await;

    for group in health.group_names() {
        assert_eq!(verdict(&health, &group), U, "{group}");
        let message = message(&health, &group);
        assert!(message.starts_with("no check counts in this group"));
        let passes = health_core::integration::endpoints::group_verdict_without(
            &health,
            &group,
            &names(&[]),
        )
        .map(|verdict| verdict.passing);
        assert_eq!(passes, Some(false), "{group}");
    }
    for probe in Probe::ALL {
        assert!(health.verdict(*probe).passing, "{probe} without checks");
    }

    let member = || part("db", Status::Healthy).tag("db");
    health.register(member()).unwrap();
    assert_eq!(
        verdict(&health, "storage"),
        NodeStatus::Unhealthy,
        "its first result is pending"
    );

    settle().await;
    assert_eq!(verdict(&health, "storage"), H);
    settle().await;
    assert_eq!(verdict(&health, "storage"), H);

    health.replace(member()).unwrap();
    assert_eq!(
        verdict(&health, "storage"),
        H,
        "its first result is pending"
    );

    // Also before that result.
    health.disable("db").unwrap();
    assert_eq!(verdict(&health, "storage"), U);

    health.enable("db").unwrap();
    settle().await;
    assert_eq!(verdict(&health, "storage"), H);

    health.disable("db").unwrap();
    assert_eq!(verdict(&health, "storage"), U);

    health.enable("db").unwrap();
    settle().await;
    health.replace(part("db", Status::Healthy)).unwrap();
    assert_eq!(verdict(&health, "storage"), U, "it lost its tag");

    health.replace(member()).unwrap();
    settle().await;
    health.unregister("db").unwrap();
    assert_eq!(verdict(&health, "storage"), U);
}

#[tokio::test(start_paused = true)]
async fn a_quorum_of_more_checks_than_there_are_is_unhealthy() {
    let health = Health::new();
    let quorum =
        |name: &str, needed| Group::tagged(name, "db").aggregation(Aggregation::Quorum(needed));
    health.register_group(quorum("three", 3)).unwrap();
    health.register_group(quorum("none", 0)).unwrap();
    for name in ["a", "b"] {
        health
            .register(part(name, Status::Healthy).tag("db"))
            .unwrap();
    }

    health.start().unwrap();
    settle().await;
    assert_eq!(verdict(&health, "three"), U);
    assert_eq!(
        message(&health, "three"),
        "2 checks; at least 3 are required"
    );
    assert_eq!(verdict(&health, "none"), H);

    for name in ["a", "b"] {
        health
            .replace(part(name, Status::Unhealthy).tag("db"))
            .unwrap();
    }
    settle().await;
    assert_eq!(verdict(&health, "none"), U, "a quorum of 0 is one of 1");
}

#[tokio::test(start_paused = true)]
async fn a_failing_group_does_not_pass_if_all_checks_are_excluded() {
    let health = Health::new();
    health
        .register_group(Group::tagged("storage", "db"))
        .unwrap();
    for name in ["a", "b"] {
        health
            .register(part(name, Status::Unhealthy).tag("db"))
            .unwrap();
    }
    let shown = part("shown", Status::Healthy).informational().tag("db");
    health.register(shown).unwrap();
    health.start().unwrap();
    settle().await;

    let passes = |excluded: &[&str]| {
        health_core::integration::endpoints::group_verdict_without(
            &health,
            "storage",
            &names(excluded),
        )
        .map(|verdict| verdict.passing)
    };
    assert_eq!(passes(&["a"]), Some(false));
    assert_eq!(passes(&["a", "b"]), Some(false), "none is left");
}

#[tokio::test(start_paused = true)]
async fn a_score_depends_on_the_history() {
    let health = Health::new();
    let manual = ManualCheck::new(Outcome::healthy);
    // The thresholds keep the effective status, so only the score changes.
    let flaky = manual.check("flaky").thresholds(1000, 1000).history(4);
    health.register(flaky.critical()).unwrap();
    let scored = Group::listed("scored", ["flaky"]).aggregation(Aggregation::score());
    health.register_group(scored).unwrap();
    health.start().unwrap();
    settle().await;

    let mut observed = Vec::new();
    for healthy in [true, true, true, false, false, true, true, true] {
        manual.set(move || healthy.into());
        health.run_now("flaky").await.unwrap();
        observed.push(verdict(&health, "scored"));
        assert_eq!(
            verdict(&health, "scored"),
            health.report().score_status().into()
        );
        assert_eq!(health.verdict(Probe::Ready).status, H);
    }
    assert_eq!(observed, [H, H, H, D, U, U, U, D]);
}

#[tokio::test(start_paused = true)]
async fn the_score_of_a_reporter_follows_its_current_status() {
    let health = Health::new();
    let spec = ReporterSpec::new("queue").heartbeat(secs(10));
    let queue = health.register_reporter(spec).unwrap();
    let scored = Group::listed("scored", ["queue"]).aggregation(Aggregation::score());
    health.register_group(scored.critical()).unwrap();
    health.start().unwrap();

    // A failure that is over leaves no trace, neither in the reporter's score nor in that of the
    // group's check.
    queue.set_unhealthy("full");
    queue.set_healthy();
    assert_eq!(health.report().score_status(), Status::Healthy);
    assert!(health.verdict(Probe::Ready).passing);

    // Many healthy reports do not hide a failure that lasts.
    for _ in 0..100 {
        queue.set_healthy();
    }
    queue.set_unhealthy("full");
    assert_eq!(verdict(&health, "scored"), U);

    // Nor do they hide a missed heartbeat.
    queue.set_healthy();
    assert_eq!(verdict(&health, "scored"), H);
    sleep(secs(11)).await;
    assert_eq!(verdict(&health, "scored"), U);
    assert!(health.check_state("queue").unwrap().score() < 1e-6);
}

#[tokio::test(start_paused = true)]
async fn probes_count_their_own_checks_with_the_impact_that_was_set() {
    let health = Health::new();
    let shared = part("shared", Status::Unhealthy);
    health.register(shared).unwrap();
    health.start().unwrap();
    settle().await;

    let statuses = || [Probe::Health, Probe::Ready, Probe::Live].map(|p| health.verdict(p).status);
    assert_eq!(statuses(), [U, U, H]);

    health
        .replace(
            part("shared", Status::Unhealthy)
                .impact(health_core::Impact::NonCritical)
                .live(),
        )
        .unwrap();
    settle().await;
    assert_eq!(
        statuses(),
        [D, D, U],
        "a non-critical check is critical for liveness"
    );

    health
        .replace(part("shared", Status::Unhealthy).informational())
        .unwrap();
    settle().await;
    assert_eq!(statuses(), [H, H, H]);
    assert_eq!(&*health.report().message, "no checks");

    let only_live = health_core::Probes::NONE.with(Probe::Live);
    health
        .replace(part("shared", Status::Unhealthy).probes(only_live))
        .unwrap();
    settle().await;
    assert_eq!(statuses(), [H, H, U]);
}

#[tokio::test(start_paused = true)]
async fn a_result_judges_only_the_groups_of_its_check() {
    let health = Health::new();
    let reporters = ["b", "d"].map(|name| {
        let group = Group::tagged(format!("of-{name}"), name);
        health.register_group(group).unwrap();
        let spec = ReporterSpec::new(name).critical().tag(name);
        health.register_reporter(spec).unwrap()
    });
    health.start().unwrap();
    reporters.iter().for_each(Reporter::set_healthy);
    let [b, d] = reporters;

    // Each judgement writes a new message.
    let message = || health.group_verdict("of-d").unwrap().message;
    let before = message();
    b.set_unhealthy("full");
    assert!(Arc::ptr_eq(&before, &message()));
    assert_eq!([verdict(&health, "of-b"), verdict(&health, "of-d")], [U, H]);

    // The groups keep their members while other checks come and go.
    health.register(part("a", Status::Degraded)).unwrap();
    health.register(part("c", Status::Degraded)).unwrap();
    health.unregister("a").unwrap();
    b.set_healthy();
    d.set_unhealthy("full");
    assert_eq!([verdict(&health, "of-b"), verdict(&health, "of-d")], [H, U]);
}

#[tokio::test(start_paused = true)]
async fn a_group_follows_a_critical_group_that_it_lists_at_once() {
    let health = Health::new();
    let db = health.register_reporter(ReporterSpec::new("db")).unwrap();
    let outer = Group::listed("outer", ["inner"]);
    health.register_group(outer).unwrap();
    let inner = Group::listed("inner", ["db"]).critical();
    health.register_group(inner).unwrap();
    health.start().unwrap();

    db.set_healthy();
    assert_eq!(verdict(&health, "outer"), H);

    db.set_unhealthy("full");
    assert_eq!(verdict(&health, "outer"), U);
}

#[tokio::test(start_paused = true)]
async fn a_group_is_not_healthy_before_one_of_its_members_has_run() {
    for (aggregation, unknown) in [
        (Aggregation::WorstOf, D),
        (Aggregation::All, U),
        (Aggregation::Any, U),
        (Aggregation::Quorum(1), U),
        (Aggregation::score(), U),
    ] {
        let health = Health::new();
        let group = Group::tagged("storage", "db").aggregation(aggregation);
        health.register_group(group).unwrap();
        health.start().unwrap();
        let member = |name: &str| check_fn(name, |_| async {}).tag("db");
        let assert_unknown = |when: &str| {
            let report = health.group_report("storage").unwrap();
            assert_eq!(report.status, unknown, "{aggregation:?}, {when}");
            assert!(report.message.ends_with("db (no result yet)"), "{when}");
            assert!(report.score < 1e-6, "{when}");
            assert_eq!(health.verdict(Probe::Ready).status, H, "{when}");
        };

        health.register(member("db")).unwrap();
        assert_unknown("registered");
        health.replace(member("db")).unwrap();
        assert_unknown("replaced before its first run");
        settle().await;
        assert_eq!(verdict(&health, "storage"), H);

        // Replacing a member that passes is no outage, and neither is adding another one.
        health.replace(member("db")).unwrap();
        health.replace(member("db")).unwrap();
        health.register(member("other")).unwrap();
        assert_eq!(verdict(&health, "storage"), H, "{aggregation:?}");

        health.unregister("other").unwrap();
        health.disable("db").unwrap();
        health.enable("db").unwrap();
        assert_unknown("enabled again");
    }
}
