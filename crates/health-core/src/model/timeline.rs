//! The latest changes of a node, for the page.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::SystemTime;

use crate::model::change::{Change, EntryKind, Subject};
use crate::model::status::{CheckStatus, NodeStatus, Probe};

/// How many entries the timeline keeps.
const MAX_ENTRIES: usize = 200;

impl EntryKind {
    const ALL: [Self; 6] = [
        Self::Outage,
        Self::Cause,
        Self::Status,
        Self::Leader,
        Self::Minor,
        Self::Freshness,
    ];

    /// `is_critical`: a failure of the check fails readiness or liveness.
    pub(crate) fn of_check(from: CheckStatus, to: CheckStatus, is_critical: bool) -> Self {
        use CheckStatus::{Degraded, Healthy, Unknown};
        match (from, to) {
            (Healthy | Degraded, Healthy | Degraded) => Self::Minor,
            _ if is_critical => Self::Cause,
            (Healthy, Unknown) | (Unknown, Healthy) => Self::Freshness,
            _ => Self::Minor,
        }
    }

    pub(crate) fn of_probe(probe: Probe, from: NodeStatus, to: NodeStatus) -> Self {
        use NodeStatus::{Degraded, Healthy};
        match (from, to) {
            (Healthy | Degraded, Healthy | Degraded) => Self::Minor,
            _ if probe == Probe::Health => Self::Status,
            _ => Self::Outage,
        }
    }
}

/// The latest changes of a node.
///
/// A burst of one kind of change does not push out the others, so an outage and its cause outlast
/// the changes of many other checks.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// At most 200 changes, the newest first.
    pub changes: VecDeque<Arc<Change>>,
    /// How many entries were dropped to make room.
    pub dropped: u64,
    /// The time of the latest of them. Older entries of other kinds may remain.
    pub last_dropped_at: Option<SystemTime>,
    last_seq: u64,
}

impl Timeline {
    pub(crate) fn add(&mut self, mut change: Change) {
        // A recovery lasts as long as its failure, even if it takes several steps.
        let mut entries = self.changes.iter();
        if let Some(earlier) = entries.find(|entry| entry.subject.is_same(&change.subject))
            && !ends_healthy(&earlier.subject)
        {
            change.kind = change.kind.max(earlier.kind);
        }

        self.last_seq += 1;
        change.seq = self.last_seq;
        self.changes.push_front(Arc::new(change));
        if self.changes.len() > MAX_ENTRIES {
            self.drop_one();
        }
    }

    /// Replaces the latest entry about the subject of `change` with a summary of both.
    pub(crate) fn summarize(&mut self, mut change: Change) {
        let mut entries = self.changes.iter();
        let latest = entries.position(|entry| entry.subject.is_same(&change.subject));
        if let Some(earlier) = latest.and_then(|index| self.changes.remove(index)) {
            change.subject.start_from(&earlier.subject);
            change.count = change.count.saturating_add(earlier.count);
            change.kind = change.kind.max(earlier.kind);
        }
        self.add(change);
    }

    /// Drops the oldest entry of the most frequent kind.
    fn drop_one(&mut self) {
        let kinds = || self.changes.iter().map(|entry| entry.kind);
        let most_frequent = EntryKind::ALL
            .into_iter()
            .max_by_key(|kind| kinds().filter(|other| other == kind).count());
        let oldest = kinds().rposition(|kind| Some(kind) == most_frequent);

        if let Some(entry) = oldest.and_then(|index| self.changes.remove(index)) {
            self.dropped += 1;
            self.last_dropped_at = self.last_dropped_at.max(Some(entry.at));
        }
    }
}

fn ends_healthy(subject: &Subject) -> bool {
    match subject {
        Subject::Check { to, .. } => *to == CheckStatus::Healthy,
        Subject::Probe { to, .. } => *to == NodeStatus::Healthy,
        Subject::Leader { .. } => false,
    }
}
