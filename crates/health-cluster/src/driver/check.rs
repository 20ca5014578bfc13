//! Reports on the membership as the check `cluster`.

use std::time::Duration;

use health_core::{CheckStatus, Outcome, Reporter};

use crate::leader::jobs::{self, MissingJobs};
use crate::shared::{Shared, State, StoreFailure};
use crate::store::StoreError;

/// A job that the leader lacks is reported after a lease and this many intervals. A handover takes less.
const HANDOVER_INTERVALS: u32 = 5;

/// If the member's task ends, the check fails with it.
pub(super) struct ClusterCheck<'a> {
    shared: &'a Shared,
    reporter: Reporter,
    /// The failure of the election since a leader was last known.
    failure: Option<StoreFailure>,
    leader_known_at: Duration,
    missing_jobs: MissingJobs,
    /// The last message and epoch, and when they were last confirmed.
    reported: Option<(String, Option<u64>)>,
    reported_at: Duration,
}

impl<'a> ClusterCheck<'a> {
    pub(super) fn new(shared: &'a Shared, reporter: Reporter, expected_jobs: Vec<String>) -> Self {
        let now = shared.clock.now();
        Self {
            shared,
            reporter,
            failure: None,
            leader_known_at: now,
            missing_jobs: MissingJobs::new(expected_jobs),
            reported: None,
            reported_at: now,
        }
    }

    pub(super) fn observe_failure(&mut self, error: &StoreError) {
        self.failure = Some(self.shared.store_failure(self.failure.as_ref(), error));
    }

    /// Reports each change, and sends a heartbeat once per lease.
    pub(super) fn report(&mut self) {
        let (state, now) = (self.shared.lock(), self.shared.clock.now());
        let (leader, epoch) = state.leader().unzip();
        if leader.is_some() {
            (self.leader_known_at, self.failure) = (now, None);
        }
        let outcome = self.outcome(&state, now);
        drop(state);
        let reported = Some((outcome.message().to_owned(), epoch));
        if self.reported != reported {
            (self.reported, self.reported_at) = (reported, now);
            self.reporter
                .report(outcome.detail("leader", leader).detail("epoch", epoch));
        } else if now >= self.reported_at + self.shared.timings.lease {
            self.reported_at = now;
            self.reporter.beat();
        }
    }

    /// The jobs of the members that fail, or that the leader lacks.
    fn job_problems(&mut self, state: &State, now: Duration) -> Vec<String> {
        let (me, own_jobs) = (&self.shared.me, state.job_states(now));
        // The job of a member that has crashed is still needed.
        let others = || state.member_list.last_known();
        let staying = others().filter(|it| it.status != CheckStatus::Stopping);
        let mut members = vec![(me.name.as_str(), &own_jobs)];
        members.extend(staying.map(|it| (it.id.as_str(), &it.jobs)));
        let leader = state.leader.as_ref().and_then(|(it, _)| it.leader.as_ref());
        let leader_jobs = leader.and_then(|leader| {
            let other = others().find(|it| it.incarnation == leader.incarnation);
            other
                .map(|it| &it.jobs)
                .or((leader == me).then_some(&own_jobs))
        });
        let grace = self.shared.timings.lease + self.shared.timings.interval * HANDOVER_INTERVALS;
        let missing = self.missing_jobs.observe(&members, leader_jobs, grace, now);
        jobs::failing(&members).into_iter().chain(missing).collect()
    }

    fn outcome(&mut self, state: &State, now: Duration) -> Outcome {
        let mut failures = state.store_failure.iter().chain(&self.failure);
        if let Some(failure) = failures.find(|failure| failure.reported_from <= now) {
            return Outcome::unhealthy(format!("the store fails: {}", failure.message))
                .with_error(failure.error.clone());
        }
        let faults = state.incidents.faults.iter();
        let mut problems: Vec<_> = faults
            .map(|fault| format!("this member {}", fault.message))
            .collect();
        // A lost lease is waited out for one period, and members that defer to others wait up to three more.
        if now > self.leader_known_at + self.shared.timings.lease * 4 {
            problems.insert(0, "no member leads, although the store responds".to_owned());
            return Outcome::unhealthy(problems.join("; "));
        }
        problems.extend(state.stability.problem(now));
        problems.extend(self.job_problems(state, now));
        if let Some(refusal) = &state.delete_refusal {
            problems.push(format!("old records accumulate: {refusal}"));
        }
        if state.member_list.has_duplicate() {
            let name = &self.shared.me.name;
            problems.push(format!(
                "another process also uses the member name `{name}`"
            ));
        }
        if let Some((peer, error)) = state.member_list.unreachable(now) {
            let (name, address) = (&peer.id, peer.address.as_deref().unwrap_or("no address"));
            problems.push(format!(
                "cannot reach the member `{name}` ({address}): {error}"
            ));
        }
        if problems.is_empty() {
            Outcome::healthy()
        } else {
            Outcome::degraded(problems.join("; "))
        }
    }
}
