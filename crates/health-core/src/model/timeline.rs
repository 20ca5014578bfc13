//! The latest changes of a node, for the page.

use std::collections::VecDeque;
use std::iter;
use std::sync::Arc;

use crate::model::change::{Change, Subject};
use crate::model::status::CheckStatus::{Healthy, Unknown};

/// How many entries the timeline keeps.
const MAX_ENTRIES: usize = 200;

/// The kinds of entries. Each can claim an equal share of the timeline.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// A change of a probe or the leader, or the change of a check that changed a probe.
    Node,
    /// A healthy check became unknown, or the reverse. A stall does that to all checks at once.
    Freshness,
    /// Any other change of a check.
    Check,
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

    /// Drops the oldest entry of the most frequent kind.
    fn drop_one(&mut self) {
        let newer = iter::once(None).chain(self.changes.iter().map(|entry| Some(&**entry)));
        let entries = self.changes.iter().zip(newer);
        let kinds: Vec<_> = entries.map(|(entry, next)| Kind::of(entry, next)).collect();

        let most_frequent = [Kind::Node, Kind::Check, Kind::Freshness]
            .into_iter()
            .max_by_key(|kind| kinds.iter().filter(|other| *other == kind).count());
        if let Some(oldest) = kinds.iter().rposition(|kind| Some(*kind) == most_frequent) {
            self.changes.remove(oldest);
            self.dropped += 1;
        }
    }
}

impl Kind {
    /// `next` is the entry that was added after `entry`. The engine judges the probes in the same
    /// step as the check, so their changes follow their cause directly.
    fn of(entry: &Change, next: Option<&Change>) -> Self {
        let has_changed_probe = next.is_some_and(|next| {
            matches!(next.subject, Subject::Probe { .. }) && next.at == entry.at
        });
        match entry.subject {
            Subject::Probe { .. } | Subject::Leader { .. } => Self::Node,
            Subject::Check { .. } if has_changed_probe => Self::Node,
            Subject::Check { from, to, .. } => match (from, to) {
                (Healthy, Unknown) | (Unknown, Healthy) => Self::Freshness,
                _ => Self::Check,
            },
        }
    }
}
