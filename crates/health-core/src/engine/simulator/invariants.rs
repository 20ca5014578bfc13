//! What must hold after each step of a schedule.

use std::sync::Arc;

use crate::model::state::CheckState;
use crate::model::status::{Impact, Lifecycle, NodeStatus, Probe, Status};
use crate::model::tallies::Tallies;
use crate::verdict::ScopeVerdict;

use super::schedule::{CheckModel, Schedule};

impl Schedule {
    pub(super) fn check_invariants(&mut self) {
        for (name, model) in &mut self.checks {
            model.has_passed |= self.engine.check(name).unwrap().last_success.is_some();
        }
        // Probes read the last verdicts, even if the engine has not run since.
        self.check_verdicts(false);
        self.step(|_, _| ());
        for (name, model) in &self.checks {
            let state = self.state(name);
            let counted = state.counted.then_some(state.effective);
            assert_eq!(counted, self.expected(model, &state), "{name}: {state:?}");
            assert!(!state.healthy() || state.effective == Some(Status::Healthy));
            if model.is_first_result && state.effective.is_some() && model.is_valid(self.now) {
                assert_eq!(state.effective, state.raw, "{name} has no other result");
            }
        }
        self.check_verdicts(true);
    }

    /// Compares the answers of probes and groups with the results of the checks.
    fn check_verdicts(&self, is_up_to_date: bool) {
        for probe in [Probe::Health, Probe::Ready, Probe::Live] {
            let verdict = self.verdicts.probe(probe);
            let tallies = self.tallies(|state| state.impact_for(probe), probe == Probe::Live);
            let expected = verdict.aggregation.status(&tallies);
            if probe != Probe::Live && self.checks.values().any(is_awaited) {
                assert!(!verdict.at(self.now).passing, "{probe} does not wait");
            } else if probe != Probe::Live || self.verdicts.lifecycle == Lifecycle::Running {
                self.check_verdict(probe.as_str(), verdict, expected, is_up_to_date);
            }
        }
        for group in &self.groups {
            let verdict = self
                .verdicts
                .groups
                .get(&*group.name)
                .expect("it was added");
            let is_member = |state: &CheckState| group.members.contains(&state.spec);
            let impact = |state: &CheckState| is_member(state).then_some(state.spec.impact);
            let mut states = self.checks.keys().map(|name| self.state(name));
            let expected = if states.any(|state| is_member(&state) && state.can_count()) {
                group.aggregation.status(&self.tallies(impact, false))
            } else {
                Status::Unhealthy
            };
            self.check_verdict(&group.name, verdict, expected, is_up_to_date);
        }
    }

    fn check_verdict(
        &self,
        name: &str,
        verdict: &ScopeVerdict,
        expected: Status,
        is_up_to_date: bool,
    ) {
        let read = verdict.at(self.now);
        let lifecycle = self.verdicts.lifecycle;
        let passes = lifecycle == Lifecycle::Running && expected != Status::Unhealthy;
        assert!(
            passes || !read.passing,
            "{name} passes, but the node is {lifecycle} and {expected}"
        );
        if lifecycle == Lifecycle::Running {
            let is_healthy = read.status == NodeStatus::Healthy;
            assert!(
                !is_healthy || expected == Status::Healthy,
                "{name} is healthy, but the checks are {expected}"
            );
            if is_up_to_date {
                let answer = (read.status, read.passing);
                assert_eq!(answer, (expected.into(), passes), "{name}");
            }
        }
    }

    fn tallies(
        &self,
        impact: impl Fn(&CheckState) -> Option<Impact>,
        without_unknown: bool,
    ) -> Tallies {
        let mut tallies = Tallies::EMPTY;
        for (name, model) in &self.checks {
            let state = self.state(name);
            let status = self.expected(model, &state);
            let status = status.filter(|status| status.is_some() || !without_unknown);
            if let Some((impact, status)) = impact(&state).zip(status) {
                tallies.add(impact, status, state.score);
            }
        }
        tallies
    }

    fn state(&self, name: &str) -> Arc<CheckState> {
        self.engine.check(name).expect("it is registered")
    }

    /// The status with which a check must count: unknown without a valid result. The outer `None`: it does not count.
    #[allow(clippy::option_option, reason = "unknown is `None` in tallies too")]
    fn expected(&self, model: &CheckModel, state: &CheckState) -> Option<Option<Status>> {
        let spec = &model.spec;
        let grace = spec.initial_delay + spec.jitter + spec.timeout;
        let is_pending = model.valid_until.is_none()
            && self
                .started_at
                .is_none_or(|at| self.now < at.max(model.since).after(grace));
        if !model.enabled || is_pending && !state.counted {
            return None;
        }
        // A missed heartbeat is a failure, unless the engine was suspended meanwhile.
        let has_heartbeat = state.reporter && spec.max_age.is_some();
        let counts = |status: &Status| {
            model.is_valid(self.now) || has_heartbeat && *status == Status::Unhealthy
        };
        Some(state.effective.filter(counts))
    }
}

/// Whether readiness must fail whatever the other checks report.
fn is_awaited(model: &CheckModel) -> bool {
    let is_missing = model.spec.impact == Impact::Critical && model.valid_until.is_none();
    model.enabled && !model.has_passed && (is_missing || model.spec.probes.contains(Probe::Startup))
}
