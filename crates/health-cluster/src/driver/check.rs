//! Reports on the membership as the `cluster` check.

use std::time::Duration;

use health_core::{Outcome, Reporter, Status};

use crate::incidents::incident::Incident;
use crate::shared::{Shared, State, StoreFailure};
use crate::store::StoreError;

/// If the member's task dies, the check fails with it.
pub(super) struct ClusterCheck<'a> {
    shared: &'a Shared,
    reporter: &'a Reporter,
    /// The failure of the election since a leader was last known.
    failure: Option<StoreFailure>,
    leader_known_at: Duration,
    /// The last message and epoch, and when they were last confirmed.
    reported: Option<(String, Option<u64>)>,
    reported_at: Duration,
    status: Status,
}

impl<'a> ClusterCheck<'a> {
    pub(super) fn new(shared: &'a Shared, reporter: &'a Reporter) -> Self {
        let now = shared.clock.now();
        Self {
            shared,
            reporter,
            failure: None,
            leader_known_at: now,
            reported: None,
            reported_at: now,
            status: Status::Healthy,
        }
    }

    pub(super) fn observe_failure(&mut self, error: &StoreError) {
        self.failure = Some(self.shared.store_failure(self.failure.as_ref(), error));
    }

    /// Reports each change, and sends a heartbeat once per lease.
    pub(super) fn report(&mut self) {
        let jobs = self.shared.cluster_jobs();
        let job_problems = jobs
            .iter()
            .filter_map(|(name, job)| Some(format!("the job `{name}` {}", job.problem()?)));

        let mut state = self.shared.lock();
        let now = self.shared.clock.now();
        let (leader, epoch) = state.shown_leader(now).unzip();
        if state.leader_id().is_some() {
            self.leader_known_at = now;
            self.failure = None;
        }

        let mut faults = state.incidents.faults.iter();
        if self.shared.requires_quorum && faults.any(|fault| fault.check == Incident::QUORUM) {
            // No leader will come to end the failure. The heartbeats still report a store that is
            // down.
            self.failure = None;
        }

        let (outcome, faults) = self.outcome(&state, job_problems, now);
        let is_logged = std::mem::replace(&mut self.status, outcome.status()) != outcome.status();
        let last_message = self.reported.as_ref().map(|(message, _)| message.as_str());
        if is_logged {
            state.logged_faults = faults;
        } else if last_message != Some(outcome.message()) {
            state.logged_faults.clear();
        }
        drop(state);

        let reported = Some((outcome.message().to_owned(), epoch));
        if self.reported != reported {
            self.reported = reported;
            self.reported_at = now;
            self.reporter
                .report(outcome.detail("leader", leader).detail("epoch", epoch));
        } else if now >= self.reported_at + self.shared.timings.lease {
            self.reported_at = now;
            self.reporter.beat();
        }
    }

    /// The result of the check, and the names of the faults that it reports.
    fn outcome(
        &self,
        state: &State,
        job_problems: impl Iterator<Item = String>,
        now: Duration,
    ) -> (Outcome, Vec<&'static str>) {
        let mut failures = state.store_failure.iter().chain(&self.failure);
        if let Some(failure) = failures.find(|failure| failure.reported_from <= now) {
            let mut problems = vec![format!("the store is unavailable: {}", failure.message)];
            // The store's warning may name the cause.
            problems.extend(state.space_warning.clone());
            let outcome = Outcome::unhealthy(problems.join("; "));
            return (outcome.with_error(failure.error.clone()), Vec::new());
        }

        let faults = state.incidents.faults.iter();
        let names = faults.clone().map(|fault| fault.check).collect();
        let mut problems: Vec<_> = faults
            .map(|fault| format!("this member {} ({})", fault.message, fault.check))
            .collect();
        problems.extend(state.space_warning.clone());

        // A lost lease is waited out for one period, and members that defer to others wait up to
        // three more.
        if now > self.leader_known_at + self.shared.timings.lease * 4 {
            let problem = "there is no leader, although the store is available";
            problems.insert(0, problem.to_owned());
            return (Outcome::unhealthy(problems.join("; ")), names);
        }

        problems.extend(state.stability.problem(now));
        problems.extend(job_problems);
        if let Some(refusal) = &state.delete_refusal {
            problems.push(format!(
                "cannot delete the records of former members: {refusal}"
            ));
        }
        if state.member_list.has_duplicate() {
            let name = &self.shared.me.name;
            problems.push(format!(
                "another process also uses the member name `{name}`"
            ));
        }
        if let Some((peer, error)) = state.member_list.unreachable(now) {
            let name = &peer.id;
            let address = peer.address.as_deref().unwrap_or("no address");
            problems.push(format!(
                "cannot reach the member `{name}` ({address}): {error}"
            ));
        }

        if problems.is_empty() {
            (Outcome::healthy(), names)
        } else {
            (Outcome::degraded(problems.join("; ")), names)
        }
    }
}
