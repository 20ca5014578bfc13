//! Recognizes a slot that advances without a connected consumer.
//!
//! Patroni keeps slots for other members, and calls `pg_replication_slot_advance` on them every
//! 10 s. Such a slot is inactive, except during that call. While the primary is idle, it has nothing
//! to advance over.

use std::collections::HashMap;
use std::mem;
use std::time::{Duration, Instant};

use super::slot::{CONFIRM_INTERVAL, Slot};

/// A slot that is behind has stopped once it has missed two advances.
const OVERDUE: Duration = CONFIRM_INTERVAL.saturating_mul(2);

/// The slots of the last poll, by their name; `None` for one that has a consumer.
#[derive(Debug, Default)]
pub(super) struct Advances(HashMap<String, Option<Inactive>>);

impl Advances {
    /// `end` is the position of the primary.
    pub(super) fn observe(&mut self, slots: &[Slot<'_>], end: u64, now: Instant) {
        let earlier = mem::take(&mut self.0);
        for slot in slots {
            let position = slot.position.filter(|_| !slot.is_active);
            let inactive = match earlier.get(slot.name) {
                Some(earlier) => Inactive::after(*earlier, position, end, now),
                None => position.map(|position| Inactive {
                    position,
                    advanced_at: (!slot.is_logical() && position >= end).then_some(now),
                }),
            };
            self.0.insert(slot.name.to_owned(), inactive);
        }
    }

    pub(super) fn is_advancing(&self, slot: &str) -> bool {
        let inactive = self.0.get(slot).copied().flatten();
        inactive.is_some_and(|slot| slot.advanced_at.is_some())
    }
}

#[derive(Clone, Copy, Debug)]
struct Inactive {
    position: u64,
    /// When the slot last advanced, or then had nothing to advance over; `None` once that is
    /// overdue.
    advanced_at: Option<Instant>,
}

impl Inactive {
    /// `position` is `None` while the slot is active. The last confirmation of a consumer that
    /// disconnects is therefore not mistaken for an advance.
    fn after(earlier: Option<Self>, position: Option<u64>, end: u64, now: Instant) -> Option<Self> {
        let last = earlier.and_then(|earlier| earlier.advanced_at);
        let recent = last.filter(|at| now.duration_since(*at) < OVERDUE);
        let Some(position) = position else {
            return earlier.filter(|_| recent.is_some());
        };

        let has_advanced = earlier.is_some_and(|earlier| position > earlier.position);
        let keeps_up = last.is_some() && position >= end;
        Some(Self {
            position,
            advanced_at: (has_advanced || keeps_up).then_some(now).or(recent),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inactive_slot_advances_until_it_has_been_behind_and_still_for_20_s() {
        let origin = health_connection::now();
        let mut slot = None;
        for (event, second, position, end, is_advancing) in [
            ("a consumer", 0, None, 10, false),
            ("it has confirmed and left", 1, Some(10), 10, false),
            ("it stands still", 5, Some(10), 20, false),
            ("an advance", 10, Some(20), 30, true),
            ("a poll during the next", 20, None, 30, true),
            ("after that", 21, Some(30), 30, true),
            ("an idle primary", 40, Some(30), 30, true),
            ("still idle", 59, Some(30), 30, true),
            ("after a minute without a poll", 119, Some(30), 30, true),
            ("a missed advance", 138, Some(30), 40, true),
            ("another", 139, Some(30), 40, false),
            ("advanced again", 140, Some(40), 40, true),
            ("a consumer takes over", 160, None, 50, false),
            ("it has left", 161, Some(50), 50, false),
        ] {
            slot = Inactive::after(slot, position, end, origin + Duration::from_secs(second));
            let actual = slot.is_some_and(|slot| slot.advanced_at.is_some());
            assert_eq!(actual, is_advancing, "{event}");
        }
    }
}
