//! Observes the progress of a consumer that is too busy to confirm.
//!
//! A subscriber confirms when it runs out of changes, or when the primary asks, every 30 s by
//! default. But it reads only as fast as it applies. So while its connection is full, the primary
//! can send more only if the subscriber has made progress. Data that only fills the socket buffers
//! does not count as progress. Neither does data that is sent again after a reconnect.

use std::collections::HashMap;
use std::mem;

use super::slot::Slot;

/// The consumers whose connection has been full, by the name of their slot.
#[derive(Debug, Default)]
pub(super) struct BusyConsumers(HashMap<String, Sent>);

impl BusyConsumers {
    /// `end` is the position of the primary.
    pub(super) fn observe(&mut self, slots: &[Slot<'_>], end: u64) {
        let earlier = mem::take(&mut self.0);
        // A standby stores the log before it applies it.
        for slot in slots.iter().filter(|slot| slot.is_logical()) {
            // A position beyond the end belongs to another log, as before a restore.
            let earlier = earlier.get(slot.name).filter(|sent| sent.furthest <= end);
            let waiting = slot.sender.zip(slot.waiting_at);
            if let Some(sent) = Sent::after(earlier.copied(), waiting) {
                self.0.insert(slot.name.to_owned(), sent);
            }
        }
    }

    /// Whether the last poll has shown progress of the consumer of `slot`.
    pub(super) fn has_advanced(&self, slot: &str) -> bool {
        self.0.get(slot).is_some_and(|sent| sent.has_advanced)
    }
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    /// The process whose connection was last seen full.
    sender: u32,
    /// The furthest position at which any connection was full.
    furthest: u64,
    has_advanced: bool,
}

impl Sent {
    /// `waiting` is the sender and its position, if its connection is full.
    fn after(earlier: Option<Self>, waiting: Option<(u32, u64)>) -> Option<Self> {
        let Some((sender, position)) = waiting else {
            return earlier.map(|earlier| Self {
                has_advanced: false,
                ..earlier
            });
        };
        Some(Self {
            sender,
            furthest: earlier.map_or(position, |earlier| earlier.furthest.max(position)),
            has_advanced: earlier
                .is_some_and(|earlier| earlier.sender == sender && position > earlier.furthest),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_maximum_on_a_full_connection_is_progress() {
        let mut sent = None;
        for (event, waiting, has_advanced) in [
            ("the buffers fill", Some((1, 100)), false),
            ("it reads", Some((1, 200)), true),
            ("the sender decodes", None, false),
            ("it is blocked", Some((1, 200)), false),
            ("it reconnects", Some((2, 100)), false),
            ("it reads the same again", Some((2, 200)), false),
            ("the next buffers are larger", Some((3, 210)), false),
            ("it gets further", Some((3, 220)), true),
        ] {
            sent = Sent::after(sent, waiting);
            assert_eq!(sent.unwrap().has_advanced, has_advanced, "{event}");
        }
    }
}
