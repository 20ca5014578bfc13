//! The task of a member: it runs the election, exchanges heartbeats, and applies the budgets.

mod budgets;
mod campaign;
mod candidate;
mod check;
pub(crate) mod guard;
pub(crate) mod heartbeats;
pub(crate) mod incidents;
mod mover;
mod space;

use std::mem::DropGuard;
use std::sync::Arc;

use futures_util::future::{BoxFuture, join_all};
use health_core::{EventKind, Probe, Reporter, Subscription};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use crate::leader::context::NAME;
use crate::leader::leadership::TermPublisher;
use crate::membership::member_list::Source;
use crate::membership::transport::Transport;
use crate::shared::Shared;
use budgets::Budgets;
use candidate::Candidate;
pub(crate) use heartbeats::Heartbeats;

pub(crate) struct Driver {
    pub(crate) shared: Arc<Shared>,
    pub(crate) terms: TermPublisher,
    pub(crate) reporter: Reporter,
    pub(crate) events: Subscription,
    pub(crate) heartbeats: Heartbeats,
    pub(crate) transport: Option<Box<dyn Transport>>,
    /// Further work that ends with the membership, such as the peer listener.
    pub(crate) tasks: Vec<BoxFuture<'static, ()>>,
}

impl Driver {
    /// Runs until the member has left.
    pub(crate) async fn run(self) {
        let shared = &*self.shared;
        let budgets = Budgets::new(shared);
        let _detach = DropGuard::new((), |()| detach(shared));

        let candidate = Candidate::new(shared, &self.reporter);
        let others = async {
            tokio::join!(
                follow_node(shared, &budgets, self.events),
                exchange_with_store(shared, &budgets, self.heartbeats),
                exchange_with_peers(shared, &budgets, self.transport),
                mover::run(shared),
                space::reclaim(shared),
                join_all(self.tasks),
            )
        };
        tokio::select! {
            biased;
            () = campaign::run(&shared.context, &self.terms, candidate) => {}
            _ = others => {}
        }

        // Only a member that leaves gets here. If its task dies instead, the dropped reporter fails
        // the check.
        if let Some(health) = shared.health.upgrade() {
            let _ = health.unregister(NAME);
        }
        withdraw_heartbeat(shared).await;
        #[cfg(feature = "admin")]
        let _ = timeout(shared.timings.interval, crate::admin::audit::flush(shared)).await;
    }
}

/// Removes this member from the list. If that fails, the other members list it as unknown.
async fn withdraw_heartbeat(shared: &Shared) {
    #[cfg(feature = "config")]
    if shared.is_watching_config() && shared.member().has_failed {
        // The watch counts this last heartbeat as a crash.
        let last = shared.next_heartbeat();
        let _ = Heartbeats::default().write(shared, &last).await;
        return;
    }
    let _ = shared.store.delete(&shared.me.key()).await;
}

/// Detaches the member from its node when the task ends, even by a panic.
fn detach(shared: &Shared) {
    shared.lock().leader = None;
    if let Some(health) = shared.health.upgrade() {
        health.detach(NAME);
        #[cfg(feature = "admin")]
        health.detach(crate::admin::commands::NAME);
    }
}

/// Reacts to the changes of this node.
async fn follow_node(shared: &Shared, budgets: &Budgets<'_>, mut events: Subscription) {
    budgets.arm();
    loop {
        shared.context.follow_shutdown();
        let Some(event) = events.next().await else {
            return;
        };
        match &event.kind {
            EventKind::Result { check, .. } if check.confirmation().is_none() => continue,
            EventKind::Probe {
                probe: Probe::Ready,
                ..
            } => shared.context.wake_election.notify_one(),
            _ => budgets.arm(),
        }
        shared.context.wake_heartbeats.notify_one();
    }
}

/// Exchanges heartbeats through the store once per interval, and soon after a change.
async fn exchange_with_store(shared: &Shared, budgets: &Budgets<'_>, mut heartbeats: Heartbeats) {
    let interval = shared.timings.interval;
    loop {
        let reads_all = budgets.take_read_request();
        guard::end_waits_of_recovered_checks(shared);
        let (me, source) = heartbeats.exchange(shared, reads_all).await;
        #[cfg(feature = "config")]
        shared.wake_config.notify_one();
        if source.is_some() {
            budgets.apply(&me, source);
            #[cfg(feature = "admin")]
            shared.admin.wake();
            guard::release_restart(shared, &me).await;
        }

        incidents::observe(shared);
        sleep(interval / 4).await;
        let _ = timeout(interval * 3 / 4, shared.context.wake_heartbeats.notified()).await;
    }
}

/// Exchanges heartbeats with a sample of the peers while the store fails, and with one peer now and
/// then otherwise.
async fn exchange_with_peers(
    shared: &Shared,
    budgets: &Budgets<'_>,
    transport: Option<Box<dyn Transport>>,
) {
    let mut ticks = interval(shared.timings.interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    for round in 1..=usize::MAX {
        ticks.tick().await;
        let has_store = shared.lock().store_failure.is_none();
        let me = shared.next_heartbeat();

        let mut responses = Vec::new();
        if let Some(transport) = &transport {
            let peers = shared.lock().member_list.peers_to_query(has_store, round);
            let queries = peers.iter().map(|peer| async {
                let response =
                    timeout(shared.timings.interval, transport.exchange(peer, &me)).await;
                let response = response.unwrap_or_else(|elapsed| Err(elapsed.into()));
                let response = response.map_err(|error| error.to_string());
                (peer.member.member_id(), response)
            });
            responses = join_all(queries).await;
        }

        let has_peer = responses.iter().any(|(_, response)| response.is_ok());
        let source = has_peer.then_some(Source::Peers);
        let mut state = shared.lock();
        state
            .member_list
            .observe_responses(responses, has_store, shared.clock.now());
        if !has_store && state.store_failure.is_some() {
            state.source = source;
            drop(state);
            budgets.apply(&me.member, source);
        }
    }
}
