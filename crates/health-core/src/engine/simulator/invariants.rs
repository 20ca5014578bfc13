//! What must hold after each step of a schedule.
//!
//! The oracle works from the schedule's model of the checks, and shares no code with `judge` or the aggregations.

use std::sync::Arc;

use crate::model::aggregation::Aggregation;
use crate::model::group::Members;
use crate::model::state::CheckState;
use crate::model::status::{CheckStatus, Impact, Lifecycle, NodeStatus, Probe, Status};
use crate::verdict::Verdict;

use super::schedule::{CheckModel, Schedule};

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
        for (name, model) in &mut self.checks {
            model.has_passed |= self.engine.check(name).unwrap().last_success.is_some();
        }
        // Probes read the published verdicts until they expire, even if the engine has not run since.
        if self.now < self.verdicts.valid_until {
            self.check_verdicts();
        }
        self.step(|_, _| ());
        for (name, model) in &self.checks {
            let state = self.state(name);
            let expected = self.expected(model, &state);
            assert_eq!(state.counted, expected.is_some(), "{name}: {state:?}");
            let status = expected.and_then(|expected| expected.status);
            assert!(!state.is_healthy() || status == Some(Status::Healthy));
            if model.enabled && model.is_valid(self.now) {
                assert!(status.is_some(), "{name} has a valid result: {state:?}");
                let is_raw = status == state.raw;
                assert!(
                    is_raw || !model.is_first_result,
                    "{name} has no other result"
                );
            }
        }
        self.check_verdicts();
    }

    /// Compares the answers of probes and groups with the results of the checks.
    fn check_verdicts(&self) {
        for probe in [Probe::Health, Probe::Ready] {
            let verdict = self.verdicts.probe(probe);
            if self.checks.values().any(is_awaited) {
                assert!(!verdict.passing, "{probe} does not wait");
                continue;
            }
            let counted = self.counted(|state| state.spec.probes.contains(probe));
            let checks = counted.map(|(state, check)| Expected {
                is_critical: check.is_critical && state.kept_ready.is_none(),
                ..check
            });
            let expected = aggregate(Aggregation::WorstOf, &checks.collect::<Vec<_>>());
            self.check_verdict(probe.as_str(), verdict, expected);
        }
        if self.verdicts.lifecycle == Lifecycle::Running {
            let counted = self.counted(|state| state.spec.probes.contains(Probe::Live));
            let worst = counted.filter_map(|(_, check)| check.status).max();
            let verdict = self.verdicts.probe(Probe::Live);
            self.check_verdict("live", verdict, worst.unwrap_or(Status::Healthy));
        }
        for group in &self.groups {
            let is_member = |state: &CheckState| match &group.members {
                Members::Tag(tag) => state.spec.tags.contains(tag),
                Members::Listed(names) => names.contains(state.name()),
            };
            let has_members = self.checks.iter().any(|(name, model)| {
                let can_count = model.enabled && model.spec.impact != Impact::Informational;
                can_count && is_member(&self.state(name))
            });
            let checks: Vec<_> = self.counted(is_member).map(|(_, check)| check).collect();
            let expected = if has_members {
                aggregate(group.aggregation, &checks)
            } else {
                Status::Unhealthy
            };
            self.check_verdict(&group.name, &self.verdicts.groups[&group.name], expected);
        }
    }

    fn check_verdict(&self, name: &str, verdict: &Verdict, expected: Status) {
        let expected = match self.verdicts.lifecycle {
            Lifecycle::Starting => (NodeStatus::Starting, false),
            Lifecycle::Running => (expected.into(), expected != Status::Unhealthy),
            Lifecycle::Stopping | Lifecycle::Stopped => (NodeStatus::Stopping, false),
        };
        assert_eq!((verdict.status, verdict.passing), expected, "{name}");
    }

    /// The selected checks that count.
    fn counted(
        &self,
        is_selected: impl Fn(&CheckState) -> bool,
    ) -> impl Iterator<Item = (Arc<CheckState>, Expected)> {
        self.checks.iter().filter_map(move |(name, model)| {
            let state = self.state(name);
            let expected = self.expected(model, &state)?;
            let counts = is_selected(&state) && model.spec.impact != Impact::Informational;
            counts.then_some((state, expected))
        })
    }

    fn state(&self, name: &str) -> Arc<CheckState> {
        self.engine.check(name).expect("it is registered")
    }

    /// How a check must count: as unknown without a valid result. `None` if it does not count.
    fn expected(&self, model: &CheckModel, state: &CheckState) -> Option<Expected> {
        let spec = &model.spec;
        let grace = spec.initial_delay + spec.jitter + spec.timeout;
        let is_pending = model.valid_until.is_none()
            && self
                .started_at
                .is_none_or(|at| self.now < at.max(model.since).after(grace));
        if !model.enabled || is_pending && !state.counted {
            return None;
        }
        let shown = match state.status {
            CheckStatus::Healthy => Some(Status::Healthy),
            CheckStatus::Degraded => Some(Status::Degraded),
            CheckStatus::Unhealthy => Some(Status::Unhealthy),
            CheckStatus::Unknown | CheckStatus::Starting => None,
            _ => state.raw,
        };
        // A missed heartbeat is a failure, unless the engine was suspended meanwhile.
        let has_heartbeat = state.reporter && spec.max_age.is_some();
        let status = shown.filter(|status| {
            model.is_valid(self.now) || has_heartbeat && *status == Status::Unhealthy
        });
        Some(Expected {
            is_critical: spec.impact == Impact::Critical,
            status,
            score: status.map_or(0.0, |_| state.score),
        })
    }
}

/// Whether readiness must fail whatever the other checks report.
fn is_awaited(model: &CheckModel) -> bool {
    let is_missing = model.spec.impact == Impact::Critical && model.valid_until.is_none();
    model.enabled && !model.has_passed && (is_missing || model.spec.probes.contains(Probe::Startup))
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
