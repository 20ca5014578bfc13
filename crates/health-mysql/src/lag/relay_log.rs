//! Notices that a replica has started its relay log again, as it does when it is repointed.

use crate::replication::Channel;

/// The offset of the first event in a file.
const FIRST_EVENT: u64 = 4;

/// The relay log of a channel, and the threads that write and read it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RelayLog {
    /// The number of the file and the offset up to which the replica has applied.
    position: (u64, u64),
    /// MariaDB: the events that the replica has executed, if it is idle.
    idle_events: Option<u64>,
    receives: bool,
    applies: bool,
    has_failed: bool,
}

impl RelayLog {
    pub(super) fn new(channel: &Channel) -> Self {
        let number = channel.relayed.file.rsplit('.').next();
        let number = number.and_then(|number| number.parse().ok());
        Self {
            position: (number.unwrap_or(0), channel.relayed.offset),
            idle_events: channel.executed_events.filter(|_| channel.waits_for_events),
            receives: channel.receives,
            applies: channel.applies,
            has_failed: channel.error.is_some(),
        }
    }

    /// Whether the log may have been started again since `earlier`. It has not while the threads
    /// only continue, which is when a server refuses to be repointed.
    pub(super) fn is_new_since(self, earlier: Self) -> bool {
        let is_empty = !self.receives && !self.applies && self.position.1 <= FIRST_EVENT;
        // The earlier log may have been as short as the new one, or shorter.
        let is_repeated = self.position == earlier.position
            && self
                .idle_events
                .zip(earlier.idle_events)
                .is_some_and(|(now, then)| now != then);
        let was_started = (self.receives && !earlier.receives)
            || (self.applies && !earlier.applies)
            || (earlier.has_failed && !self.has_failed);
        self.position < earlier.position || is_empty || is_repeated || was_started
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::lag) fn running(file: u64, offset: u64) -> RelayLog {
        RelayLog {
            position: (file, offset),
            idle_events: Some(17),
            receives: true,
            applies: true,
            has_failed: false,
        }
    }

    #[test]
    fn a_log_is_new_unless_its_threads_have_only_continued_or_stopped() {
        let idle = running(2, 654);
        let stopped = |log| RelayLog {
            receives: false,
            applies: false,
            idle_events: None,
            ..log
        };
        let rejected = RelayLog {
            receives: false,
            has_failed: true,
            ..running(1, 4)
        };
        let connecting = RelayLog {
            has_failed: false,
            ..rejected
        };
        let reconnected = RelayLog {
            idle_events: Some(25),
            ..idle
        };

        for (case, earlier, later, is_new) in [
            ("idle", idle, idle, false),
            ("replicating", idle, running(2, 900), false),
            ("the next file", idle, running(3, 300), false),
            ("stopped", idle, stopped(idle), false),
            ("still rejected by its primary", rejected, rejected, false),
            (
                "repointed, not started yet",
                rejected,
                stopped(rejected),
                true,
            ),
            ("repointed and connecting", rejected, connecting, true),
            ("repointed after a rejection", rejected, idle, true),
            ("repointed", running(2, 900), idle, true),
            ("repointed, with a log as long", idle, reconnected, true),
        ] {
            assert_eq!(later.is_new_since(earlier), is_new, "{case}");
        }
    }
}
