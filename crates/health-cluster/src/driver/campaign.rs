//! Performs the actions of the election.

use std::time::Duration;

use health_core::Probe;
use health_core::model::{KeptReady, ReadinessOverride};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::check::ClusterCheck;
use crate::leader::election::{Candidacy, Election, ElectionAction, ElectionEvent, LeaseRecord};
use crate::leader::leadership::TermPublisher;
use crate::membership::member::{Fitness, Rank};
use crate::shared::{ElectionCommand, Shared};
use crate::store::{StoreError, keys};

/// How many candidates watch for a handover.
const SUCCESSORS: usize = 3;

/// Takes part in the election until the command to leave arrives.
pub(super) async fn run(
    shared: &Shared,
    terms: &TermPublisher,
    commands: &mut watch::Receiver<ElectionCommand>,
    mut check: ClusterCheck<'_>,
) {
    let lease = shared.timings.lease;
    let mut election = Election::new(shared.me.clone(), lease);
    let mut event = ElectionEvent::Due;
    let mut is_leaving = false;
    // The event that ends the term once the jobs have returned. Until then the lease is renewed.
    let mut handover = None;
    // Since when another member has been fitter to lead.
    let mut outranked_since = None;
    let mut audited_epoch = None;
    let mut renewal_error: Option<String> = None;
    loop {
        let fitness = fitness(shared);
        let now = shared.clock.now();
        let has_fitter = has_fitter(shared, fitness, now);
        election.candidacy = candidacy(shared, fitness, has_fitter);
        outranked_since = has_fitter.then(|| outranked_since.unwrap_or(now));
        if handover.is_none()
            && election.term(now).is_some()
            && outranked_since.is_some_and(|since| should_hand_over(shared, since, now))
        {
            tracing::info!("another member is fitter to lead; handing over");
            handover = Some(ElectionEvent::StepDown);
        }
        if handover.is_some() {
            shared.lease.request_stop();
            let may_end = election.term(now).is_none() || !shared.lease.is_working();
            if may_end && event == ElectionEvent::Due {
                event = handover.take().unwrap_or(event);
            }
        }
        // The majority may have another leader, so this does not wait for the jobs.
        if election.candidacy.lacks_quorum
            && event == ElectionEvent::Due
            && election.term(now).is_some()
        {
            tracing::warn!("this member is in a minority; stepping down");
            event = ElectionEvent::StepDown;
        }
        let action = election.step(event, now);
        let term = election.term(now);
        publish_leader(shared, election.leader(now), now);
        terms.publish(term);
        if let Some(error) = renewal_error.take_if(|_| term.is_none()) {
            tracing::warn!(error, "the lease could not be renewed");
        }
        if let Some(term) = term
            && audited_epoch.replace(term.epoch) != Some(term.epoch)
        {
            audit_term(shared, term.epoch, now);
        }
        check.report();
        // A leader must have time left for a retry. Other members can wait longer for a slow store.
        let limit = term.map_or(lease / 2, |term| {
            term.until.saturating_sub(now).min(lease / 4)
        });
        let result = match action {
            ElectionAction::Wait(_) if is_leaving && handover.is_none() => return,
            ElectionAction::Wait(until) => Ok(tokio::select! {
                biased;
                _ = commands.changed() => {
                    let command = *commands.borrow_and_update();
                    is_leaving = command == ElectionCommand::Leave;
                    handover = Some(match command {
                        ElectionCommand::StepDown => ElectionEvent::StepDown,
                        _ => ElectionEvent::Retire,
                    });
                    ElectionEvent::Due
                }
                () = shared.lease.work_stopped(), if handover.is_some() => ElectionEvent::Due,
                () = sleep(pause(shared, fitness, until.saturating_sub(now))) => ElectionEvent::Due,
                () = shared.wake_election.notified() => ElectionEvent::Due,
            }),
            ElectionAction::Read => shared
                .store
                .get(keys::LEADER, limit)
                .await
                .map(ElectionEvent::Read),
            ElectionAction::Write(expected, lease_record) => {
                if lease_record.leader.is_none() {
                    let _ = timeout(lease, shared.lease.work_stopped()).await;
                }
                let write = shared
                    .store
                    .put(keys::LEADER, expected.as_ref(), &lease_record, limit);
                write.await.map(ElectionEvent::Written)
            }
        };
        event = match result {
            Ok(event @ ElectionEvent::Written(_)) => {
                renewal_error = None;
                event
            }
            Ok(event) => event,
            Err(StoreError::Conflict) => ElectionEvent::Conflict,
            Err(error) => {
                check.observe_failure(&error);
                renewal_error = term.map(|_| shared.redaction.line(&error.to_string()));
                ElectionEvent::Failed
            }
        };
    }
}

fn audit_term(shared: &Shared, epoch: u64, now: Duration) {
    if shared.lock().stability.should_audit(now) {
        let result = format!("leads in epoch {epoch}");
        shared.audit(&shared.me.name, "leader-change", &result);
    }
}

/// The fitness of this member. A failure counts only after the budget has decided on it, so that the start of a
/// shared outage moves no leader.
fn fitness(shared: &Shared) -> Fitness {
    let Some(health) = shared.health.upgrade() else {
        return Fitness::Ready;
    };
    match health.report().readiness_override {
        _ if !health.verdict(Probe::Ready).passing => Fitness::Unready,
        Some(ReadinessOverride::KeptReady(reason)) if reason != KeptReady::Undecided => {
            Fitness::KeptReady
        }
        _ => Fitness::Ready,
    }
}

fn has_fitter(shared: &Shared, fitness: Fitness, now: Duration) -> bool {
    let state = shared.lock();
    let rank = Rank::new(fitness, state.jobs.len());
    state.member_list.has_fitter(rank, now)
}

/// Whether a leader that has been outranked `since` that time hands over. A failing check must last for a lease,
/// because a handover interrupts the jobs. Maintenance, and a member with more jobs, are reasons at once.
fn should_hand_over(shared: &Shared, since: Duration, now: Duration) -> bool {
    let is_outranked_even_if_ready = has_fitter(shared, Fitness::Ready, now);
    now >= since + shared.timings.lease
        || shared.member().maintenance.is_some()
        || is_outranked_even_if_ready
}

fn candidacy(shared: &Shared, fitness: Fitness, has_fitter: bool) -> Candidacy {
    let state = shared.lock();
    let summary = state
        .summary
        .filter(|(epoch, _)| Some(*epoch) == shared.lease.epoch());
    Candidacy {
        deferral: match fitness {
            // The fitter member may be unready, and must still come first.
            _ if has_fitter => 3,
            Fitness::Unready => 2,
            _ => 0,
        },
        lacks_quorum: shared.requires_quorum
            && shared
                .size
                .is_some_and(|size| !state.member_list.has_quorum(size, shared.clock.now())),
        epoch: state.member_list.epoch(),
        unix_ms: shared.clock.unix_ms(),
        summary: summary.map(|(_, revision)| revision),
    }
}

fn publish_leader(shared: &Shared, leader: Option<(&LeaseRecord, Duration)>, now: Duration) {
    let mut state = shared.lock();
    if let Some((lease_record, _)) = leader {
        state.stability.observe_epoch(lease_record.epoch, now);
        let before = state
            .leader
            .as_ref()
            .map(|(before, _)| (before.epoch, before.summary));
        if lease_record.summary.is_some()
            && before != Some((lease_record.epoch, lease_record.summary))
            && shared.lease.epoch().is_none()
        {
            shared.wake_heartbeats.notify_one();
        }
    }
    state.leader = leader.map(|(lease_record, expiry)| (lease_record.clone(), expiry));
}

/// How long to wait instead of `pause` before the next read. The first candidates take turns to read often, so that one
/// of them takes over at once when the leader hands over.
fn pause(shared: &Shared, fitness: Fitness, pause: Duration) -> Duration {
    let state = shared.lock();
    let leader = state
        .leader
        .as_ref()
        .and_then(|(lease_record, _)| lease_record.leader.as_ref());
    let Some(leader) = leader.filter(|it| **it != shared.me) else {
        return pause;
    };
    // The lease names the latest summary, so a long lease must not delay the news of other members.
    let pause = pause.min(shared.timings.interval * 3 / 4);
    if fitness == Fitness::Unready {
        return pause;
    }
    let others = || state.member_list.candidates(leader).take(SUCCESSORS);
    let rank = others().filter(|other| **other < shared.me).count();
    let slot = (shared.timings.lease / 64).max(shared.timings.min_read_interval);
    let turn = next_turn(
        rank,
        others().count() + 1,
        slot,
        shared.clock.steady_unix_ms(),
    );
    turn.map_or(pause, |turn| turn.min(pause))
}

/// The time until the next slot of the candidate with this `rank`. Clocks that disagree only make the turns uneven.
fn next_turn(rank: usize, candidates: usize, slot: Duration, unix_ms: u64) -> Option<Duration> {
    let slot_ms = u64::try_from(slot.as_millis()).ok()?.max(1);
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
}
