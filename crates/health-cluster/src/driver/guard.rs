//! Vetoes the restart of this member while too many others restart.

use std::time::Duration;

use async_trait::async_trait;
use health_core::extension::{CriticalFailure, Guard, Veto};
use health_core::integration::util::HumanDuration;
use tokio::time::timeout;

use super::heartbeats::read_members;
use crate::availability::restart::{RestartRequest, RestartWait, Restarts};
use crate::membership::member::{Fitness, Member, fails, is_critical};
use crate::membership::member_list::Source;
use crate::shared::Shared;
use crate::store::{StoreError, keys};

/// Below the 5 s after which the shutdown takes a guard's silence for a veto.
const STORE_TIMEOUT: Duration = Duration::from_secs(4);

#[async_trait]
impl Guard for Shared {
    async fn permit(&self, failure: &CriticalFailure) -> Result<(), Veto> {
        let check = self.context.check_state(&failure.check);
        // This check has kept the member out of service from its start, so a restart costs the
        // cluster nothing.
        if check.as_ref().is_some_and(|check| {
            is_critical(check) && check.last_success().is_none() && check.kept_ready().is_none()
        }) {
            return Ok(());
        }
        let request = RestartRequest {
            name: &self.me.name,
            check: &failure.check,
            counts_for_readiness: check.as_deref().is_none_or(is_critical),
            budget: check.and_then(|check| check.spec().budget()),
        };
        let reserved = async {
            // A member that has just returned would otherwise pass for this one's replacement.
            read_members(self).await?;
            let reserve = |restarts: &mut _| reserve_restart(self, restarts, request);
            self.store.update(keys::RESTARTS, reserve).await
        };
        let reserved = timeout(STORE_TIMEOUT, reserved).await.unwrap_or_else(|_| {
            let message = format!("no response within {}", HumanDuration(STORE_TIMEOUT));
            Err(StoreError::Unavailable(message.into()))
        });

        // Only a further request without sight continues the wait.
        let wait = self.lock().restart_waits.remove(request.check);
        let decision = match reserved {
            Ok(decision) => decision,
            Err(error) => decide_without_store(self, request, wait, &error),
        };
        decision.map_err(Veto::new)
    }
}

/// Adds this member to the stored `restarts`, or returns the reason to wait.
fn reserve_restart(
    shared: &Shared,
    restarts: &mut Restarts,
    request: RestartRequest<'_>,
) -> Result<(), String> {
    let mut state = shared.lock();
    state.may_be_restarting = true;
    let others = state
        .member_list
        .observed(Source::Store, shared.clock.now());
    restarts.reserve(request, &others, shared.clock.unix_ms())
}

/// Decides from the responses of the peers, or else by a `wait`, after the store has failed with
/// `error`.
fn decide_without_store(
    shared: &Shared,
    request: RestartRequest<'_>,
    wait: Option<RestartWait>,
    error: &StoreError,
) -> Result<(), String> {
    let mut state = shared.lock();
    let now = shared.clock.now();
    let others = state.member_list.observed(Source::Peers, now);
    // The list of members is known once the store has been read.
    let is_alone = others.is_empty() && state.stability.epoch > 0;
    // The last member may only be alone because the others are restarting.
    if (is_alone && wait.is_none()) || state.source == Some(Source::Peers) {
        return request.decide_without_store(&others);
    }
    if request.needs_sight(error) {
        return Err(format!("cannot see the other members: {error}"));
    }

    let wait = wait.unwrap_or_else(|| {
        let others = state.member_list.last_known().map(Member::member_id);
        RestartWait::new(&shared.me, &Vec::from_iter(others), now)
    });
    state.restart_waits.insert(request.check.to_owned(), wait);
    wait.decide(error, now)
}

/// Ends the wait of each check that has recovered, so that its next failure waits in full.
pub(super) fn end_waits_of_recovered_checks(shared: &Shared) {
    let waiting: Vec<_> = shared.lock().restart_waits.keys().cloned().collect();
    for name in waiting {
        let check = shared.context.check_state(&name);
        if !check.as_deref().is_some_and(fails) {
            shared.lock().restart_waits.remove(&name);
        }
    }
}

/// Ends this member's reservation once the member has recovered, with or without a restart.
pub(super) async fn release_restart(shared: &Shared, me: &Member) {
    if me.fitness() == Fitness::Ready && std::mem::take(&mut shared.lock().may_be_restarting) {
        let is_reserved = shared
            .store
            .update(keys::RESTARTS, |restarts: &mut Restarts| {
                restarts.release(&shared.member())
            })
            .await;
        shared.lock().may_be_restarting |= is_reserved.unwrap_or(true);
    }
}
