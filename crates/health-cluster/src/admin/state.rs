//! What a member keeps in memory for commands and the audit log.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use health_core::integration::extensions::Summary;
use health_core::integration::util::{lock, truncate};
use tokio::sync::Notify;

use super::chain::{Action, AuditKey};
use super::desired::Maintenance;
use crate::membership::member::MemberId;

/// How many actions may wait for the store.
const MAX_QUEUED: usize = 1024;
/// How many actions the page shows.
pub(super) const RECENT: usize = 10;
/// The longest text of an action, in bytes.
const MAX_TEXT: usize = 512;

#[derive(Default)]
pub(crate) struct Admin {
    /// The last key signs. Without a key the member stores no entries.
    pub(super) keys: Vec<AuditKey>,
    /// The segment that was last appended to. Its lock admits one appender.
    pub(super) segment: tokio::sync::Mutex<Option<u64>>,
    pub(super) wake_audit: Notify,
    pub(super) wake_reconciler: Notify,
    actions: Mutex<Actions>,
    applied: Mutex<Applied>,
}

#[derive(Default)]
pub(super) struct Actions {
    pub(super) queued: VecDeque<Action>,
    /// How many actions did not fit into the queue.
    pub(super) dropped: u64,
    pub(super) recent: VecDeque<Action>,
    ids: u64,
}

/// The part of the desired state that this member has applied.
#[derive(Default)]
pub(super) struct Applied {
    pub(super) maintenance: Maintenance,
    /// When the maintenance expires, by the monotonic clock.
    pub(super) expiry: Option<Duration>,
    /// Whether the store is known to have `maintenance`, or a later setting.
    pub(super) is_stored: bool,
    pub(super) step_down: Option<u64>,
}

impl Admin {
    pub(crate) fn new(secrets: &[Vec<u8>]) -> Self {
        Self {
            keys: secrets.iter().map(|secret| AuditKey::new(secret)).collect(),
            ..Self::default()
        }
    }

    pub(super) fn actions(&self) -> MutexGuard<'_, Actions> {
        lock(&self.actions)
    }

    /// Do not call it while the member's state is locked.
    pub(super) fn applied(&self) -> MutexGuard<'_, Applied> {
        lock(&self.applied)
    }

    /// Makes the tasks look at the latest heartbeats.
    pub(crate) fn wake(&self) {
        self.wake_audit.notify_one();
        self.wake_reconciler.notify_one();
    }

    /// Shows an action on the page and queues it for the store, without a line in the log.
    pub(crate) fn enqueue_audit(
        &self,
        me: &MemberId,
        unix_ms: u64,
        who: &str,
        what: &str,
        result: &str,
        summary: &Summary,
    ) {
        let mut actions = self.actions();
        actions.ids += 1;
        let action = Action {
            // Unique in the cluster.
            id: format!("{}-{}", me.incarnation, actions.ids),
            unix_ms,
            member: me.name.clone(),
            who: truncate(who, MAX_TEXT).to_owned(),
            what: truncate(what, MAX_TEXT).to_owned(),
            result: truncate(result, MAX_TEXT).to_owned(),
            summary: summary.map(|text| truncate(text, MAX_TEXT).to_owned()),
        };
        actions.recent.push_front(action.clone());
        actions.recent.truncate(RECENT);
        if actions.queued.len() == MAX_QUEUED {
            actions.dropped += 1;
        } else if !self.keys.is_empty() {
            actions.queued.push_back(action);
            self.wake_audit.notify_one();
        }
    }
}
