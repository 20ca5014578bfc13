//! What the election and the jobs know of their member.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use health_core::CheckStatus;
use health_core::integration::{Redaction, WeakHealth};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::job_status::{JobStates, OwnJob};
use super::leadership::{Leadership, Stop};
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
    pub(crate) store: Arc<StoreClient>,
    pub(crate) leadership: Leadership,
    pub(crate) wake_election: Notify,
    pub(crate) wake_heartbeats: Arc<Notify>,
    pub(crate) jobs: Mutex<BTreeMap<String, OwnJob>>,
}

impl Context {
    /// The jobs of this member, by name. Take no other lock while the guard lives.
    pub(crate) fn jobs(&self) -> MutexGuard<'_, BTreeMap<String, OwnJob>> {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the check `name` has this `status`. The node logs only the results that change the status.
    pub(crate) fn check_is(&self, name: &str, status: CheckStatus) -> bool {
        let health = self.health.upgrade();
        let check = health.and_then(|health| health.check_state(name));
        check.is_some_and(|check| check.status() == status)
    }

    pub(crate) fn job_states(&self) -> JobStates {
        let jobs = self.jobs();
        jobs.iter()
            .map(|(name, job)| (name.clone(), job.state.clone()))
            .collect()
    }

    /// Hands over permanently. Waits for the jobs, and drops those that still run after `limit`.
    pub(crate) async fn drain(&self, limit: Duration) -> Result<(), String> {
        self.leadership.request(Stop::Retire);
        if timeout(limit, self.leadership.work_stopped())
            .await
            .is_err()
        {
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
        self.leadership.request(Stop::Leave);
        self.leadership.work_stopped().await;
        let _ = timeout(self.timings.lease, self.leadership.closed()).await;
    }
}
