//! The log of alerts: a bounded queue with numbered entries.

use std::collections::VecDeque;
use std::sync::Arc;

use serde::Serialize;

use super::{Alert, AlertEvent, AlertKind};

/// A part of the log of alerts; see [`Alerts::since`](crate::Alerts::since).
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct AlertPage {
    /// The entries, the oldest first.
    pub alerts: Vec<Arc<Alert>>,
    /// How many of the requested entries were dropped already.
    pub missed: u64,
    /// The number from which to continue next time.
    pub next: u64,
}

#[derive(Debug)]
pub(crate) struct AlertLog {
    entries: VecDeque<Arc<Alert>>,
    capacity: usize,
    /// The number of the next entry.
    next: u64,
    dropped: u64,
    /// By kind and event.
    counts: [[u64; AlertEvent::ALL.len()]; AlertKind::ALL.len()],
}

impl AlertLog {
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            capacity,
            next: 1,
            dropped: 0,
            counts: Default::default(),
        }
    }

    /// Appends an alert and sets its number.
    pub(crate) fn append(&mut self, mut alert: Alert) -> Arc<Alert> {
        alert.sequence = self.next;
        self.next += 1;
        let counts = self.counts.get_mut(alert.kind as usize);
        if let Some(count) = counts.and_then(|it| it.get_mut(alert.event as usize)) {
            *count += 1;
        }
        if self.entries.len() >= self.capacity {
            self.entries.pop_front();
            self.dropped += 1;
        }
        let alert = Arc::new(alert);
        self.entries.push_back(Arc::clone(&alert));
        alert
    }

    pub(crate) fn since(&self, from: u64) -> AlertPage {
        let oldest = self.entries.front().map_or(self.next, |it| it.sequence);
        let from = from.max(1);
        let skipped = usize::try_from(from.saturating_sub(oldest)).unwrap_or(usize::MAX);
        AlertPage {
            alerts: self.entries.iter().skip(skipped).cloned().collect(),
            missed: oldest.saturating_sub(from),
            next: self.next.max(from),
        }
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.dropped
    }

    pub(crate) fn count(&self, kind: AlertKind, event: AlertEvent) -> u64 {
        let counts = self.counts.get(kind as usize);
        let count = counts.and_then(|it| it.get(event as usize));
        count.copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::alert::level::Level;

    fn alert(event: AlertEvent) -> Alert {
        Alert {
            sequence: 0,
            follower: Arc::from("a"),
            kind: AlertKind::Lag,
            event,
            level: Level::Warning,
            at: Duration::ZERO,
            message: String::new(),
        }
    }

    fn numbers(page: &AlertPage) -> Vec<u64> {
        page.alerts.iter().map(|it| it.sequence).collect()
    }

    #[test]
    fn a_full_log_drops_the_oldest_entries_and_counts_them() {
        let mut log = AlertLog::new(3);
        assert_eq!(log.since(1).next, 1);
        for _ in 0..5 {
            log.append(alert(AlertEvent::Firing));
        }
        for (from, kept, missed) in [
            (0, vec![3, 4, 5], 2),
            (1, vec![3, 4, 5], 2),
            (3, vec![3, 4, 5], 0),
            (5, vec![5], 0),
            (6, vec![], 0),
            (u64::MAX, vec![], 0),
        ] {
            let page = log.since(from);
            assert_eq!((numbers(&page), page.missed), (kept, missed), "{from}");
        }
        assert_eq!((log.since(1).next, log.dropped()), (6, 2));
        assert_eq!(log.count(AlertKind::Lag, AlertEvent::Firing), 5);
        assert_eq!(log.count(AlertKind::Lag, AlertEvent::Resolved), 0);
    }
}
