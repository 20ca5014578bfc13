//! The recent and the firing alerts of a monitor, their counts and their subscribers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tokio::sync::broadcast::Sender;

use super::{Alert, AlertEvent, AlertKind};

/// How many alerts the list keeps, and how many a subscriber may be behind.
const CAPACITY: usize = 1_024;

/// The number of the source that has raised an alert, unless a follower has; its name; its kind.
type AlertId = (Option<usize>, Arc<str>, AlertKind);

#[derive(Debug)]
pub(crate) struct AlertList {
    /// The oldest first.
    pub(crate) recent: VecDeque<Arc<Alert>>,
    pub(crate) firing: BTreeMap<AlertId, Arc<Alert>>,
    pub(crate) subscribers: Sender<Arc<Alert>>,
    pub(crate) dropped: u64,
    counts: BTreeMap<(AlertKind, AlertEvent), u64>,
}

impl AlertList {
    pub(crate) fn new() -> Self {
        Self {
            recent: VecDeque::new(),
            firing: BTreeMap::new(),
            subscribers: Sender::new(CAPACITY),
            dropped: 0,
            counts: BTreeMap::new(),
        }
    }

    /// `source` is the number of the source, if the alert is not that of a follower.
    pub(crate) fn push(&mut self, source: Option<usize>, mut alert: Alert) {
        let id = (source, Arc::clone(&alert.follower), alert.kind);
        // An alert resolves under the key with which it has fired.
        if let Some(earlier) = self.firing.remove(&id) {
            alert.key = Arc::clone(&earlier.key);
            // Subscribers learn only that an alert has become worse.
            if alert.event == AlertEvent::Firing && alert.level < earlier.level {
                self.firing.insert(id, Arc::new(alert));
                return;
            }
        }

        *self.counts.entry((alert.kind, alert.event)).or_default() += 1;
        if self.recent.len() == CAPACITY {
            self.recent.pop_front();
            self.dropped += 1;
        }
        let alert = Arc::new(alert);
        if alert.event == AlertEvent::Firing {
            self.firing.insert(id, Arc::clone(&alert));
        }
        self.recent.push_back(Arc::clone(&alert));
        // Fails if there is no subscriber.
        let _ = self.subscribers.send(alert);
    }

    pub(crate) fn count(&self, kind: AlertKind, event: AlertEvent) -> u64 {
        self.counts.get(&(kind, event)).copied().unwrap_or_default()
    }
}
