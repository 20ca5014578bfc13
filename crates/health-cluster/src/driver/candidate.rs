//! Connects the election to this member: reports how fit the member is to lead, and records which
//! member leads.

use std::collections::BTreeSet;
use std::time::Duration;

use health_core::integration::cluster::record_leader_change;
#[cfg(feature = "admin")]
use health_core::integration::extensions::Summary;
use health_core::integration::peek;
use health_core::integration::util::lock;
use health_core::model::{KeptReady, ReadinessOverride};
use health_core::{Probe, Reporter};

use super::campaign::Callbacks;
use super::check::ClusterCheck;
use crate::clock::millis;
use crate::leader::crashes::Process;
use crate::leader::election::{Candidacy, LeaseRecord};
use crate::leader::leadership::StopCause;
use crate::membership::member::{Fitness, Member, Rank};
use crate::shared::Shared;
use crate::store::StoreError;

/// How many candidates watch for a handover.
const SUCCESSORS: usize = 3;
/// A new leader may read the last heartbeat of a crashed member for the first time within this many
/// intervals.
const DOUBTFUL_INTERVALS: u32 = 2;

pub(super) struct Candidate<'a> {
    shared: &'a Shared,
    check: ClusterCheck<'a>,
    fitness: Fitness,
    /// Since when another member has been fitter to lead.
    outranked_since: Option<Duration>,
    audited_epoch: Option<u64>,
    leads_since: Option<Duration>,
}

impl<'a> Candidate<'a> {
    pub(super) fn new(shared: &'a Shared, reporter: &'a Reporter) -> Self {
        Self {
            shared,
            check: ClusterCheck::new(shared, reporter),
            fitness: Fitness::Ready,
            outranked_since: None,
            audited_epoch: None,
            leads_since: None,
        }
    }

    /// Compares this member with the others.
    fn compare(&mut self, now: Duration) {
        self.fitness = fitness(self.shared);
        let has_fitter = self.has_fitter(self.fitness, now);
        self.outranked_since = has_fitter.then(|| self.outranked_since.unwrap_or(now));
    }

    fn has_fitter(&self, fitness: Fitness, now: Duration) -> bool {
        let rank = Rank::new(fitness, self.shared.context.jobs().len());
        self.shared.lock().member_list.has_fitter(rank, now)
    }

    /// The other processes that have this member's jobs, and seem to run.
    fn processes(&self, now: Duration) -> Vec<Process> {
        let jobs = job_names(self.shared);
        let state = self.shared.lock();
        let members = &state.member_list;
        let doubt = members.longest_interval() * DOUBTFUL_INTERVALS;
        let proven_from = self.leads_since.map(|since| since + doubt);

        members
            .fresh(now)
            .filter(|(other, _)| other.is_running() && has_jobs(other, &jobs))
            .map(|(other, heard_at)| Process {
                id: other.member_id(),
                is_proven: proven_from.is_some_and(|from| heard_at >= from),
            })
            .collect()
    }
}

impl Callbacks for Candidate<'_> {
    fn candidacy(&mut self) -> Candidacy {
        let shared = self.shared;
        let now = self.shared.clock.now();
        self.compare(now);
        let has_failed = shared.context.has_failed();
        let moves = lock(&shared.context.moves).clone();
        let alternatives = alternatives(shared);
        let processes = self.processes(now);

        let state = shared.lock();
        let summary = state
            .summary
            .filter(|(epoch, _)| Some(*epoch) == shared.leadership.epoch());
        let quorum_of = shared.size.filter(|_| shared.requires_quorum);
        Candidacy {
            deferral: match self.fitness {
                // The fitter member may be unready, and must still come first.
                _ if self.outranked_since.is_some() => 3,
                Fitness::Unready => 2,
                _ => 0,
            },
            lacks_quorum: quorum_of.is_some_and(|size| !state.member_list.has_quorum(size, now)),
            epoch: state.member_list.epoch(),
            unix_ms: shared.clock.unix_ms(),
            summary: summary.map(|(_, revision)| revision),
            has_failed,
            processes,
            alternatives,
            moves,
        }
    }

    /// A failing check must last for a lease, because a handover interrupts the jobs. Maintenance,
    /// and a member with more jobs, are reasons at once.
    fn handover_cause(&mut self) -> Option<StopCause> {
        let now = self.shared.clock.now();
        self.compare(now);
        let since = self.outranked_since?;
        if self.shared.member().maintenance.is_some() || self.has_fitter(Fitness::Ready, now) {
            return Some(StopCause::Planned);
        }
        (now >= since + self.shared.timings.lease).then_some(StopCause::Failure)
    }

    /// The first candidates take turns to read often, so that one of them takes over at once after
    /// a handover.
    fn pause(&self, pause: Duration) -> Duration {
        let shared = self.shared;
        let state = shared.lock();
        let Some(leader) = state.leader_id().filter(|leader| **leader != shared.me) else {
            return pause;
        };
        // The lease names the latest summary, so a long lease must not delay the news of other
        // members.
        let pause = pause.min(shared.timings.interval * 3 / 4);
        if self.fitness == Fitness::Unready {
            return pause;
        }
        let others: Vec<_> = state
            .member_list
            .candidates(leader)
            .take(SUCCESSORS)
            .collect();
        let rank = others.iter().filter(|&&other| *other < shared.me).count();
        let slot = (shared.timings.lease / 64).max(shared.timings.min_read_interval);
        let candidates = others.len() + 1;
        let turn = next_turn(rank, candidates, slot, shared.clock.steady_unix_ms());
        turn.map_or(pause, |turn| turn.min(pause))
    }

    fn on_leader(&mut self, leader: Option<(&LeaseRecord, Duration)>, now: Duration) {
        let shared = self.shared;
        let mut state = shared.lock();
        if let Some((lease_record, _)) = leader {
            let awaits_members = &shared.context.awaits_members;
            awaits_members.send_replace(lease_record.crashes.jobs_wait());

            state.stability.observe_epoch(lease_record.epoch, now);
            let is_known = state.leader.as_ref().is_some_and(|(before, _)| {
                (before.epoch, before.summary) == (lease_record.epoch, lease_record.summary)
            });
            if lease_record.summary.is_some() && !is_known && shared.leadership.epoch().is_none() {
                shared.context.wake_heartbeats.notify_one();
            }
        }

        let before = state.leader();
        state.leader = leader.map(|(lease_record, expiry)| (lease_record.clone(), expiry));
        let after = state.leader();
        drop(state);

        if before != after
            && let Some(health) = shared.health.upgrade()
        {
            record_leader_change(&health, before, after);
        }
    }

    fn on_step(&mut self, epoch: Option<u64>, now: Duration) {
        let shared = self.shared;
        self.leads_since = epoch.map(|_| self.leads_since.unwrap_or(now));

        if let Some(epoch) = epoch
            && self.audited_epoch.replace(epoch) != Some(epoch)
            && shared.lock().stability.should_audit(now)
        {
            // The campaign has logged the change, so it only goes to the store and the page.
            #[cfg(feature = "admin")]
            {
                let result = format!("became the leader in epoch {epoch}");
                let summary =
                    Summary::of_member("leader-change", &shared.me.name).with_outcome(&result);
                let me = &shared.me;
                let unix_ms = shared.clock.unix_ms();
                let admin = &shared.admin;
                admin.enqueue_audit(me, unix_ms, &me.name, "leader-change", &result, &summary);
            }
        }
        self.check.report();
    }

    fn on_failure(&mut self, error: &StoreError) {
        self.check.observe_failure(error);
    }
}

/// The names of the other members that are ready, fit to lead, and have all jobs of this one.
pub(super) fn alternatives(shared: &Shared) -> BTreeSet<String> {
    let fitness = fitness(shared).max(Fitness::KeptReady);
    let jobs = job_names(shared);
    let state = shared.lock();
    let others = state.member_list.electable(shared.clock.now());
    others
        .filter(|other| other.fitness() >= fitness)
        .filter(|other| has_jobs(other, &jobs))
        .map(|other| other.id.clone())
        .collect()
}

fn job_names(shared: &Shared) -> Vec<String> {
    shared.context.jobs().keys().cloned().collect()
}

/// Whether `member` has all of the `jobs`, and at least one job.
fn has_jobs(member: &Member, jobs: &[String]) -> bool {
    !member.jobs.is_empty() && jobs.iter().all(|job| member.jobs.contains_key(job))
}

/// The fitness of this member. A failure counts only after the budget has decided on it, so that
/// the start of a shared outage moves no leader.
fn fitness(shared: &Shared) -> Fitness {
    let Some(health) = shared.health.upgrade() else {
        return Fitness::Ready;
    };
    match peek::report(&health).readiness_override {
        _ if !peek::verdict(&health, Probe::Ready).passing => Fitness::Unready,
        Some(ReadinessOverride::KeptReady(reason)) if reason != KeptReady::Undecided => {
            Fitness::KeptReady
        }
        _ => Fitness::Ready,
    }
}

/// The time until the next slot of the candidate with this `rank`. Clocks that disagree only make
/// the turns uneven.
fn next_turn(rank: usize, candidates: usize, slot: Duration, unix_ms: u64) -> Option<Duration> {
    let slot_ms = millis(slot).clamp(1, u32::MAX.into());
    let period = slot_ms * candidates.min(SUCCESSORS) as u64;
    let elapsed = (unix_ms + slot_ms * rank as u64) % period;
    (rank < SUCCESSORS).then(|| Duration::from_millis(period - elapsed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_candidate_reads_in_each_slot() {
        for (unix_ms, expected) in [
            (1_200, &[Some(40)][..]),
            (1_210, &[Some(70), Some(30)]),
            (1_200, &[Some(120), Some(80), Some(40), None, None]),
            (1_250, &[Some(70), Some(30), Some(110), None]),
        ] {
            for (rank, wait) in expected.iter().enumerate() {
                let turn = next_turn(rank, expected.len(), Duration::from_millis(40), unix_ms);
                assert_eq!(turn, wait.map(Duration::from_millis));
            }
        }
    }

    #[test]
    fn the_longest_slot_does_not_overflow() {
        for rank in 0..SUCCESSORS {
            let turn = next_turn(rank, SUCCESSORS, Duration::MAX, 1_200);
            assert!(turn > Some(Duration::from_secs(3600)), "{turn:?}");
        }
    }
}
