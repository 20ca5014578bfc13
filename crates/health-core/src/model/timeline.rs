//! The latest changes of a node, for the page.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::model::change::Change;

/// How many entries the timeline keeps.
const MAX_ENTRIES: usize = 200;

/// The latest changes of a node.
///
/// The changes of checks and those of the node itself can each claim half of the entries, so a
/// burst of one kind does not push out the other.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// At most 200 changes, the newest first.
    pub changes: VecDeque<Arc<Change>>,
    /// How many entries were dropped to make room.
    pub dropped: u64,
    last_seq: u64,
}

impl Timeline {
    pub(crate) fn add(&mut self, mut change: Change) {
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
        }
        self.add(change);
    }

    /// Drops the oldest entry of the kind that has more of them.
    fn drop_one(&mut self) {
        let of_checks = self.changes.iter().filter(|entry| entry.subject.is_check());
        let drops_check = of_checks.count() > MAX_ENTRIES / 2;
        let mut entries = self.changes.iter();
        if let Some(oldest) = entries.rposition(|entry| entry.subject.is_check() == drops_check) {
            self.changes.remove(oldest);
            self.dropped += 1;
        }
    }
}
