//! The recent alerts of a monitor, their counts and their subscribers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tokio::sync::broadcast::Sender;

use super::{Alert, AlertEvent, AlertKind};

/// How many alerts the list keeps, and how many a subscriber may be behind.
const CAPACITY: usize = 1_024;

#[derive(Debug)]
pub(crate) struct AlertList {
    /// The oldest first.
    pub(crate) recent: VecDeque<Arc<Alert>>,
    pub(crate) subscribers: Sender<Arc<Alert>>,
    pub(crate) dropped: u64,
    counts: BTreeMap<(AlertKind, AlertEvent), u64>,
}

impl AlertList {
    pub(crate) fn new() -> Self {
        Self {
            recent: VecDeque::new(),
            subscribers: Sender::new(CAPACITY),
            dropped: 0,
            counts: BTreeMap::new(),
        }
    }

    pub(crate) fn push(&mut self, alert: Alert) {
        *self.counts.entry((alert.kind, alert.event)).or_default() += 1;
        if self.recent.len() == CAPACITY {
            self.recent.pop_front();
            self.dropped += 1;
        }
        let alert = Arc::new(alert);
        self.recent.push_back(Arc::clone(&alert));
        // Fails if there is no subscriber.
        let _ = self.subscribers.send(alert);
    }

    pub(crate) fn count(&self, kind: AlertKind, event: AlertEvent) -> u64 {
        self.counts.get(&(kind, event)).copied().unwrap_or_default()
    }
}
