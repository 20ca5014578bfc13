//! What must hold after each step of a schedule.
//!
//! The oracle works from the schedule's model of the checks, and shares no code with `judge` or the
//! aggregations. The model has no messages, so those are compared with a new walk over all checks.

use crate::engine::judge::Excluded;
use crate::engine::judge_all;
use crate::model::aggregation::Aggregation;
use crate::model::group::Members;
use crate::model::status::{Impact, Lifecycle, NodeStatus, Probe, Status};
use crate::verdict::Verdict;

use super::model::CheckModel;
use super::schedule::Schedule;

/// A check that counts.
#[derive(Clone, Copy)]
struct Expected {
    is_critical: bool,
    /// `None` is unknown.
    status: Option<Status>,
    score: f64,
}

impl Schedule {
    pub(super) fn check_invariants(&mut self) {
        // Probes read the published verdicts until they expire, even if the engine has not run
        // since.
        if self.now < self.verdicts.valid_until {
            self.check_verdicts();
        }

        self.step(|_, _| ());
        for (name, model) in &self.checks {
            let state = self.engine.check(name).expect("it is registered");
            assert_eq!(state.status, model.shown_status(self.now), "{state:?}");
            assert_eq!(state.counted, model.counts(self.now), "{state:?}");
            assert_eq!(state.runs, model.results.len() as u64, "{state:?}");
        }
        self.check_verdicts();
        self.check_skipped_walks();
    }

    /// A result that has skipped the walk leaves no outdated message and no missed deadline.
    fn check_skipped_walks(&self) {
        let engine = &self.engine;
        let walked = judge_all(&engine.checks, &engine.groups, &engine.node, self.now);
        assert_eq!(self.verdicts.probes, walked.probes);
        assert!(self.verdicts.valid_until <= walked.valid_until);
        assert!(engine.next_due() <= walked.valid_until.min(engine.next_summary()));

        for entry in engine.groups.iter().filter(|_| engine.is_started()) {
            let (_, message) = entry.members(&engine.checks).judge(&Excluded::new());
            assert_eq!(entry.verdict.message, message);
        }
    }

    /// Compares the answers of probes and groups with the results of the checks.
    fn check_verdicts(&self) {
        assert_eq!(self.verdicts.lifecycle, self.lifecycle);

        for probe in [Probe::Health, Probe::Ready] {
            let verdict = self.verdicts.probe(probe);
            if self.checks.values().any(CheckModel::is_awaited) {
                assert!(!verdict.passing, "{probe} does not wait");
                continue;
            }
            let counted = self.counted(|model| model.spec.probes.contains(probe));
            let checks = counted.map(|(model, check)| Expected {
                is_critical: check.is_critical && !model.is_kept_ready,
                ..check
            });
            let expected = aggregate(Aggregation::WorstOf, &checks.collect::<Vec<_>>());
            self.check_verdict(probe.as_str(), verdict, expected);
        }

        self.check_liveness();
        let holds_startup = |model: &CheckModel| model.is_for_startup() && model.is_awaited();
        let has_started = self.was_running && !self.checks.values().any(holds_startup);
        let startup = self.verdicts.probe(Probe::Startup);
        assert_eq!(startup.passing, has_started, "startup");

        for group in &self.groups {
            let is_member = |model: &CheckModel| match &group.members {
                Members::Tag(tag) => model.spec.tags.contains(tag),
                Members::Listed(names) => names.contains(model.spec.name()),
            };
            let mut members: Vec<_> = self.checks.values().collect();
            members.retain(|model| {
                let can_count = model.enabled && model.spec.impact != Impact::Informational;
                can_count && is_member(model)
            });

            let mut checks: Vec<_> = self.counted(is_member).map(|(_, check)| check).collect();
            if checks.is_empty() && !members.iter().any(|model| model.replaces_passing) {
                checks.extend(members.iter().map(|model| Expected {
                    is_critical: model.spec.impact == Impact::Critical,
                    status: None,
                    score: 0.0,
                }));
            }
            let expected = if members.is_empty() {
                Status::Unhealthy
            } else {
                aggregate(group.aggregation, &checks)
            };
            self.check_verdict(&group.name, &self.verdicts.groups[&group.name], expected);
        }
    }

    fn check_liveness(&self) {
        let counted = self.counted(|model| model.spec.probes.contains(Probe::Live));
        let worst = counted.filter_map(|(_, check)| check.status).max();
        let worst = worst.unwrap_or(Status::Healthy);
        let verdict = self.verdicts.probe(Probe::Live);
        match self.lifecycle {
            Lifecycle::Starting => assert_eq!(verdict.passing, worst != Status::Unhealthy, "live"),
            Lifecycle::Running => self.check_verdict("live", verdict, worst),
            Lifecycle::Stopping | Lifecycle::Stopped => {}
        }
    }

    fn check_verdict(&self, name: &str, verdict: &Verdict, expected: Status) {
        let expected = match self.lifecycle {
            Lifecycle::Starting => (NodeStatus::Starting, false),
            Lifecycle::Running => (expected.into(), expected != Status::Unhealthy),
            Lifecycle::Stopping | Lifecycle::Stopped => (NodeStatus::Stopping, false),
        };
        assert_eq!((verdict.status, verdict.passing), expected, "{name}");
    }

    /// The selected checks that count.
    fn counted(
        &self,
        is_selected: impl Fn(&CheckModel) -> bool,
    ) -> impl Iterator<Item = (&CheckModel, Expected)> {
        self.checks.values().filter_map(move |model| {
            let status = model.status(self.now);
            let expected = Expected {
                is_critical: model.spec.impact == Impact::Critical,
                status,
                score: status.map_or(0.0, |status| model.score(status)),
            };
            let counts = model.counts(self.now) && model.spec.impact != Impact::Informational;
            (counts && is_selected(model)).then_some((model, expected))
        })
    }
}

/// The status that the documentation of [`Aggregation`] promises.
fn aggregate(aggregation: Aggregation, checks: &[Expected]) -> Status {
    let status = |check: &Expected| check.status.unwrap_or(Status::Unhealthy);
    let mut best_first: Vec<_> = checks.iter().map(status).collect();
    best_first.sort_unstable();
    let nth_best = |n: usize| best_first.get(n - 1).copied().unwrap_or(Status::Unhealthy);

    match aggregation {
        _ if checks.is_empty() => Status::Healthy,
        Aggregation::WorstOf => {
            let is_fatal =
                |check: &Expected| check.is_critical && status(check) == Status::Unhealthy;
            let limit = if checks.iter().any(is_fatal) {
                Status::Unhealthy
            } else {
                Status::Degraded
            };
            nth_best(checks.len()).min(limit)
        }
        Aggregation::All => nth_best(checks.len()),
        Aggregation::Any => nth_best(1),
        Aggregation::Quorum(needed) => nth_best(needed as usize),
        Aggregation::Score { healthy, degraded } => {
            // A critical check weighs double.
            let doubled = checks.iter().filter(|check| check.is_critical);
            let scores: Vec<_> = checks
                .iter()
                .chain(doubled)
                .map(|check| check.score)
                .collect();
            let reaches =
                |limit: f64| scores.iter().map(|score| score - limit).sum::<f64>() > -1e-9;
            match (reaches(healthy), reaches(degraded)) {
                (true, _) => Status::Healthy,
                (false, true) => Status::Degraded,
                (false, false) => Status::Unhealthy,
            }
        }
    }
}
