//! Excluded checks count as healthy.

use health_core::integration::endpoints::{group_verdict_without, passes_without};
use health_core::{Aggregation, Group, Health, Probe, Reporter, ReporterSpec};

use crate::support::names;

fn node() -> (Health, Vec<Reporter>) {
    let health = Health::new();
    let parts = ["a", "b", "c"].map(|name| {
        let part = health
            .register_reporter(ReporterSpec::new(name).critical())
            .unwrap();
        part.set_healthy();
        part
    });
    (health, parts.into())
}

#[tokio::test]
async fn excluded_checks_count_as_healthy() {
    for (aggregation, failing, excluded, passes) in [
        (Aggregation::WorstOf, &["a"][..], &[][..], false),
        (Aggregation::WorstOf, &["a"], &["a"], true),
        (Aggregation::WorstOf, &["a", "b"], &["a"], false),
        (Aggregation::WorstOf, &["a", "b"], &["b", "a"], true),
        (Aggregation::WorstOf, &[], &["unknown"], true),
        // An excluded check still counts towards a quorum.
        (Aggregation::Quorum(3), &[], &["a", "b", "c"], true),
        (Aggregation::Quorum(3), &["a"], &["b"], false),
        (Aggregation::Quorum(3), &["a"], &["a"], true),
    ] {
        let case = format!("{aggregation:?} {failing:?} {excluded:?}");
        let (health, parts) = node();
        health
            .register_group(Group::listed("all", ["a", "b", "c"]).aggregation(aggregation))
            .unwrap();
        health.start().unwrap();

        for part in parts
            .iter()
            .zip(["a", "b", "c"])
            .filter(|(_, n)| failing.contains(n))
        {
            part.0.set_unhealthy("gone");
        }

        let excluded = names(excluded);
        assert_eq!(
            passes_without(&health, Probe::Ready, &excluded),
            passes,
            "{case}"
        );
        let group = group_verdict_without(&health, "all", &excluded);
        assert_eq!(group.map(|verdict| verdict.passing), Some(passes), "{case}");
    }
}

#[tokio::test]
async fn a_check_without_a_result_does_not_fail_liveness() {
    let health = Health::new();
    let [failing, _silent] = ["failing", "silent"].map(|name| {
        health
            .register_reporter(ReporterSpec::new(name).live())
            .unwrap()
    });

    health.start().unwrap();
    assert!(health.verdict(Probe::Live).passing);

    failing.set_unhealthy("deadlock");
    assert!(!health.verdict(Probe::Live).passing);
    assert!(passes_without(&health, Probe::Live, &names(&["failing"])));
}

#[tokio::test]
async fn a_failing_check_that_is_not_excluded_fails_liveness() {
    let health = Health::new();
    let part = health
        .register_reporter(ReporterSpec::new("loop").live())
        .unwrap();
    health.start().unwrap();
    part.set_unhealthy("deadlock");
    assert!(!passes_without(&health, Probe::Live, &names(&["other"])));
}

#[tokio::test]
async fn a_node_that_is_starting_or_stopping_never_passes() {
    let (health, parts) = node();
    let passes = |probe| passes_without(&health, probe, &names(&["a", "b", "c"]));
    assert!(!passes(Probe::Ready) && passes(Probe::Live) && !passes(Probe::Startup));

    health.start().unwrap();
    assert!(passes(Probe::Ready) && passes(Probe::Startup));

    health_core::integration::shutdown::begin_shutdown_deferring_logs(
        &health,
        std::time::Duration::ZERO,
    )
    .write();
    assert!(!passes(Probe::Ready) && !passes(Probe::Health) && passes(Probe::Startup));
    assert!(!passes(Probe::Live), "past its deadline");
    drop(parts);
}
