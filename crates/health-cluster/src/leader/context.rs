//! What the election and the jobs know of their member.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use health_core::CheckState;
use health_core::integration::extensions::extension_state;
use health_core::integration::util::{Redaction, WeakHealth, lock};
use health_core::model::Lifecycle;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use super::job_status::{JobStates, OwnJob};
use super::leadership::{Leadership, Stop, StopCause, TermState};
use super::moves::Moves;
use super::round_gate::RoundGate;
use super::turns::Turns;
use crate::clock::Clock;
use crate::membership::member::MemberId;
use crate::store::Timings;
use crate::store::client::StoreClient;

/// The name of the check and of the extension.
pub(crate) const NAME: &str = "cluster";

pub(crate) struct Context {
    pub(crate) health: WeakHealth,
    pub(crate) redaction: Redaction,
    pub(crate) me: MemberId,
    pub(crate) timings: Timings,
    pub(crate) clock: Arc<Clock>,
    /// Its calls time out after an interval.
    pub(crate) store: StoreClient,
    pub(crate) leadership: Leadership,
    pub(crate) wake_election: Notify,
    pub(crate) wake_heartbeats: Notify,
    pub(crate) jobs: Mutex<BTreeMap<String, OwnJob>>,
    pub(crate) turns: Turns,
    pub(crate) rounds: RoundGate,
    /// The moves that this member writes into its lease, and the epoch of that term.
    pub(crate) moves: Mutex<Option<(u64, Moves)>>,
    /// Whether endless and frequent jobs wait for crashed members to return.
    pub(crate) awaits_members: watch::Sender<bool>,
}

impl Context {
    /// The jobs of this member, by name. Take no other lock while the guard lives.
    pub(crate) fn jobs(&self) -> MutexGuard<'_, BTreeMap<String, OwnJob>> {
        lock(&self.jobs)
    }

    pub(crate) fn check_state(&self, name: &str) -> Option<Arc<CheckState>> {
        self.health.upgrade()?.check_state(name)
    }

    pub(crate) fn job_states(&self) -> JobStates {
        let now_ms = self.clock.unix_ms();
        let jobs = self.jobs();
        jobs.iter()
            .map(|(name, job)| (name.clone(), job.state_at(now_ms)))
            .collect()
    }

    /// The state of term `epoch`. A job may hear of a shutdown before the member's task does, so
    /// this looks at the node too.
    pub(crate) fn term_state(&self, epoch: u64) -> TermState {
        self.follow_shutdown();
        self.leadership.term_state(epoch)
    }

    /// Retires this member if its node is shutting down.
    pub(crate) fn follow_shutdown(&self) {
        let health = self.health.upgrade();
        let is_stopping = health.is_none_or(|health| health.lifecycle() >= Lifecycle::Stopping);
        if is_stopping && !self.leadership.is_retiring() {
            self.leadership.request(Stop::Retire, self.stop_cause());
        }
    }

    /// Whether this member is shutting down because of a failure.
    pub(crate) fn has_failed(&self) -> bool {
        self.leadership.is_retiring() && self.stop_cause() == StopCause::Failure
    }

    fn stop_cause(&self) -> StopCause {
        match self.health.upgrade() {
            Some(health) if extension_state(&health).has_failed => StopCause::Failure,
            _ => StopCause::Planned,
        }
    }

    /// Hands over permanently. Waits for the jobs, and drops those that still run after `limit`.
    pub(crate) async fn drain(&self, limit: Duration) -> Result<(), String> {
        self.leadership.request(Stop::Retire, self.stop_cause());
        let stopped = timeout(limit, self.leadership.work_stopped()).await;
        if stopped.is_err() {
            self.leadership.request_drop();
            self.leadership.work_stopped().await;
        }
        match self.jobs().iter().find(|(_, job)| job.was_dropped) {
            Some((name, _)) => Err(format!("the job `{name}` was cancelled before it finished")),
            None => Ok(()),
        }
    }

    /// Ends the membership. Waits for the jobs, and then at most for a lease.
    pub(crate) async fn leave(&self) {
        self.leadership.request(Stop::Leave, self.stop_cause());
        self.leadership.work_stopped().await;
        let _ = timeout(self.timings.lease, self.leadership.closed()).await;
    }
}
