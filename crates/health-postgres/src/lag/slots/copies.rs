//! Distinguishes the slot of a live copy from one that was abandoned.
//!
//! A subscriber copies each table through a separate slot, and drops it afterwards. If the copy
//! fails, the slot has no connection until the next attempt, which recreates it at a new position.

use std::collections::HashMap;
use std::mem;
use std::time::{Duration, Instant};

use super::slot::{Kind, Slot};

/// Twice the default of `wal_retrieve_retry_interval`, after which a subscriber repeats a copy.
const ABANDONED_AFTER: Duration = Duration::from_secs(10);

/// The copies of the last poll, by the name of their slot.
#[derive(Debug, Default)]
pub(super) struct Copies(HashMap<String, TableCopy>);

impl Copies {
    pub(super) fn observe(&mut self, slots: &[Slot<'_>], now: Instant) {
        let earlier = mem::take(&mut self.0);
        for slot in slots {
            if let Kind::Copy { is_connected } = slot.kind {
                let earlier = earlier.get(slot.name).copied();
                let copy = TableCopy::after(earlier, slot.position, is_connected, now);
                self.0.insert(slot.name.to_owned(), copy);
            }
        }
    }

    /// Whether `slot` belongs to a copy that is running, or is about to be repeated.
    pub(super) fn is_live(&self, slot: &str) -> bool {
        self.0.get(slot).is_some_and(|copy| copy.alive_at.is_some())
    }
}

#[derive(Clone, Copy, Debug)]
struct TableCopy {
    position: Option<u64>,
    /// When the copy last showed a sign of life; `None` once it is abandoned.
    alive_at: Option<Instant>,
}

impl TableCopy {
    /// An abandoned copy counts as live again only when its slot has a new position. A connection
    /// is not enough, because it may belong to another copy.
    fn after(
        earlier: Option<Self>,
        position: Option<u64>,
        is_connected: bool,
        now: Instant,
    ) -> Self {
        let alive_at = match earlier.filter(|earlier| earlier.position == position) {
            None => Some(now),
            Some(earlier) if is_connected => earlier.alive_at.and(Some(now)),
            Some(earlier) => earlier
                .alive_at
                .filter(|at| now.duration_since(*at) < ABANDONED_AFTER),
        };
        Self { position, alive_at }
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_copy_is_abandoned_after_ten_seconds_without_a_connection_or_a_new_attempt() {
        let origin = health_connection::now();
        let mut copy = None;
        for (event, second, position, is_connected, is_live) in [
            ("first seen", 0, 1, false, true),
            ("a long copy", 60, 1, true, true),
            ("it has failed", 69, 1, false, true),
            ("so has the next attempt", 75, 2, false, true),
            ("no further attempt", 85, 2, false, false),
            ("another copy", 86, 2, true, false),
            ("enabled again", 99, 3, true, true),
        ] {
            let now = origin + Duration::from_secs(second);
            let next = TableCopy::after(copy, Some(position), is_connected, now);
            assert_eq!(next.alive_at.is_some(), is_live, "{event}");
            copy = Some(next);
        }
    }
}
