//! Performs the actions of the election.

use std::time::Duration;

use health_core::Probe;
use health_core::model::{KeptReady, ReadinessOverride};
use tokio::sync::watch;
use tokio::time::sleep;

use super::check::ClusterCheck;
use crate::election::{Candidacy, Claim, Election, ElectionAction, ElectionEvent};
use crate::leadership::TermPublisher;
use crate::member::Fitness;
use crate::shared::{ElectionCommand, Shared};
use crate::store::{StoreError, Timings, keys};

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
    let mut audited_epoch = None;
    loop {
        let fitness = fitness(shared);
        let now = shared.clock.now();
        let has_fitter = shared.lock().member_list.has_fitter(fitness, now);
        election.candidacy = candidacy(shared, fitness == Fitness::Unready || has_fitter);
        if has_fitter && event == ElectionEvent::Due && election.term(now).is_some() {
            tracing::info!("this member cannot serve; handing over to one that can");
            event = ElectionEvent::StepDown;
        }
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
        if let Some(term) = term
            && audited_epoch.replace(term.epoch) != Some(term.epoch)
        {
            shared.audit(
                &shared.me.name,
                "leader-change",
                &format!("leads in epoch {}", term.epoch),
            );
        }
        check.report();
        // A leader must have time left for a retry. Other members can wait longer for a slow store.
        let limit = term.map_or(lease / 2, |term| {
            term.until.saturating_sub(now).min(lease / 4)
        });
        let result = match action {
            ElectionAction::Wait(_) if is_leaving => return,
            ElectionAction::Wait(until) => Ok(tokio::select! {
                biased;
                _ = commands.changed() => {
                    let command = *commands.borrow_and_update();
                    is_leaving = command == ElectionCommand::Leave;
                    match command {
                        ElectionCommand::StepDown => ElectionEvent::StepDown,
                        _ => ElectionEvent::Retire,
                    }
                }
                () = sleep(pause(shared, fitness, until.saturating_sub(now))) => ElectionEvent::Due,
                () = shared.wake_election.notified() => ElectionEvent::Due,
            }),
            ElectionAction::Read => shared
                .store
                .get(keys::LEADER, limit)
                .await
                .map(ElectionEvent::Read),
            ElectionAction::Write(expected, claim) => {
                if claim.leader.is_none() {
                    terms.wait_for_work_to_stop(lease).await;
                }
                let write = shared
                    .store
                    .put(keys::LEADER, expected.as_ref(), &claim, limit);
                write.await.map(ElectionEvent::Written)
            }
        };
        event = match result {
            Ok(event) => event,
            Err(StoreError::Conflict) => ElectionEvent::Conflict,
            Err(error) => {
                check.observe_failure(&error);
                ElectionEvent::Failed
            }
        };
    }
}

/// The fitness of this member. A failure counts only after the budget has decided on it, so that the start of a
/// shared outage moves no leader.
fn fitness(shared: &Shared) -> Fitness {
    let Some(health) = shared.health.upgrade().filter(|_| shared.prefers_ready) else {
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

fn candidacy(shared: &Shared, defers: bool) -> Candidacy {
    let state = shared.lock();
    let summary = state
        .summary
        .filter(|(epoch, _)| Some(*epoch) == shared.lease.epoch());
    Candidacy {
        defers,
        lacks_quorum: shared.requires_quorum
            && shared
                .size
                .is_some_and(|size| !state.member_list.has_quorum(size, shared.clock.now())),
        epoch: state.member_list.epoch(),
        unix_ms: shared.clock.unix_ms(),
        summary: summary.map(|(_, revision)| revision),
    }
}

fn publish_leader(shared: &Shared, leader: Option<(&Claim, Duration)>, now: Duration) {
    let mut state = shared.lock();
    if let Some((claim, _)) = leader {
        state.stability.observe_epoch(claim.epoch, now);
        let before = state
            .leader
            .as_ref()
            .map(|(before, _)| (before.epoch, before.summary));
        if claim.summary.is_some()
            && before != Some((claim.epoch, claim.summary))
            && shared.lease.epoch().is_none()
        {
            shared.wake_heartbeats.notify_one();
        }
    }
    state.leader = leader.map(|(claim, expiry)| (claim.clone(), expiry));
}

/// How long to wait instead of `pause` before the next read. The first two candidates read often, so that one of them
/// takes over at once when the leader hands over.
fn pause(shared: &Shared, fitness: Fitness, pause: Duration) -> Duration {
    let Timings {
        lease,
        min_read_interval,
        ..
    } = shared.timings;
    let state = shared.lock();
    let leader = state
        .leader
        .as_ref()
        .and_then(|(claim, _)| claim.leader.as_ref());
    let first = (lease / 64).max(min_read_interval);
    match leader
        .filter(|leader| **leader != shared.me && fitness != Fitness::Unready)
        .map(|leader| state.member_list.rank(leader))
    {
        Some(0) => pause.min(first),
        Some(1) => pause.min(first * 4),
        _ => pause,
    }
}
