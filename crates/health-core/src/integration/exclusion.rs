//! Decides whether a probe or group would pass without some of its checks.

use crate::health::Health;
use crate::model::aggregation::Aggregation;
use crate::model::report::Report;
use crate::model::state::CheckState;
use crate::model::status::{Impact, Lifecycle, NodeStatus, Probe, Status};
use crate::model::tallies::Tallies;

/// Whether `probe` would pass if the `excluded` checks were healthy, according to `report`.
///
/// Without checks to exclude this is the verdict. Exclusions have no effect while the node is starting,
/// stopping, stalled or in maintenance.
pub fn passes_without(
    health: &Health,
    probe: Probe,
    report: &Report,
    excluded: impl Fn(&str) -> bool,
) -> bool {
    let verdict = health.verdict(probe);
    let is_overridden = health.shared().verdicts.load().probe(probe).is_overridden;
    let depends_on_checks =
        !is_overridden && !matches!(verdict.status, NodeStatus::Starting | NodeStatus::Stopping);
    // Liveness never fails for lack of a result.
    let counts = |check: &CheckState| probe != Probe::Live || check.effective.is_some();
    let impact = |check: &CheckState| check.impact_for(probe).filter(|_| counts(check));
    verdict.passing || depends_on_checks && passes(Aggregation::WorstOf, report, impact, excluded)
}

/// Like [`passes_without`], for a group and the report on it; `None` if there
/// is no such group. A group without any other check that counts fails.
pub fn group_passes_without(
    health: &Health,
    name: &str,
    report: &Report,
    excluded: impl Fn(&str) -> bool,
) -> Option<bool> {
    let verdict = health.shared().verdicts.load().groups.get(name)?.clone();
    let passing = matches!(report.status, NodeStatus::Healthy | NodeStatus::Degraded);
    let counts = |check: &CheckState| check.can_count() && !excluded(check.name());
    let depends_on_checks = !verdict.is_overridden
        && report.lifecycle == Lifecycle::Running
        && report.checks.iter().any(|check| counts(check));
    let impact = |check: &CheckState| Some(check.spec.impact);
    Some(passing || depends_on_checks && passes(verdict.aggregation, report, impact, &excluded))
}

/// Whether the checks of `report` pass if those that are `excluded` count as healthy. `impact` returns
/// the impact of a check, or `None` if it does not count.
fn passes(
    aggregation: Aggregation,
    report: &Report,
    impact: impl Fn(&CheckState) -> Option<Impact>,
    excluded: impl Fn(&str) -> bool,
) -> bool {
    let mut tallies = Tallies::EMPTY;
    for check in &report.checks {
        let Some(impact) = impact(check).filter(|_| check.counted) else {
            continue;
        };
        if excluded(check.name()) {
            tallies.add(impact, Some(Status::Healthy), 1.0);
        } else {
            tallies.add(impact, check.effective, check.score);
        }
    }
    aggregation.status(&tallies) != Status::Unhealthy
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::group::Group;
    use crate::reporter::{Reporter, ReporterSpec};

    fn node() -> (Health, Vec<Reporter>) {
        let health = Health::new();
        let parts = ["a", "b", "c"].map(|name| {
            let part = health.reporter(ReporterSpec::new(name).critical()).unwrap();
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
                .group(Group::listed("all", ["a", "b", "c"]).aggregation(aggregation))
                .unwrap();
            health.start().unwrap();
            for part in parts
                .iter()
                .zip(["a", "b", "c"])
                .filter(|(_, n)| failing.contains(n))
            {
                part.0.set_unhealthy("gone");
            }
            let report = health.report();
            let is_excluded = |name: &str| excluded.contains(&name);
            assert_eq!(
                passes_without(&health, Probe::Ready, &report, is_excluded),
                passes,
                "{case}"
            );
            let group = health.group_report("all").unwrap();
            assert_eq!(
                group_passes_without(&health, "all", &group, is_excluded),
                Some(passes),
                "{case}"
            );
        }
    }

    #[tokio::test]
    async fn a_check_without_a_result_does_not_fail_liveness() {
        let health = Health::new();
        let [failing, _silent] = ["failing", "silent"]
            .map(|name| health.reporter(ReporterSpec::new(name).live()).unwrap());
        health.start().unwrap();
        assert!(health.verdict(Probe::Live).passing);
        failing.set_unhealthy("deadlock");
        assert!(!health.verdict(Probe::Live).passing);
        assert!(passes_without(
            &health,
            Probe::Live,
            &health.report(),
            |name| name == "failing"
        ));
    }

    #[tokio::test]
    async fn a_failing_check_that_is_not_excluded_fails_liveness() {
        let health = Health::new();
        let part = health.reporter(ReporterSpec::new("loop").live()).unwrap();
        health.start().unwrap();
        part.set_unhealthy("deadlock");
        assert!(!passes_without(
            &health,
            Probe::Live,
            &health.report(),
            |_| false
        ));
    }

    #[tokio::test]
    async fn a_node_that_is_starting_or_stopping_never_passes() {
        let (health, parts) = node();
        let passes = |probe| passes_without(&health, probe, &health.report(), |_| true);
        assert!(!passes(Probe::Ready) && passes(Probe::Live) && !passes(Probe::Startup));
        health.start().unwrap();
        assert!(passes(Probe::Ready) && passes(Probe::Startup));
        health.begin_shutdown_within(std::time::Duration::ZERO);
        assert!(!passes(Probe::Ready) && !passes(Probe::Health) && passes(Probe::Startup));
        assert!(!passes(Probe::Live), "past its deadline");
        drop(parts);
    }
}
