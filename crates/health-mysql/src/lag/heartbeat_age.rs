//! Proves how old a heartbeat is at most, without trusting the clock of its writer.

use std::collections::VecDeque;
use std::time::Instant;

const MAX_READS: usize = 1_024;

/// The primary still had `heartbeat` at this time, so every later heartbeat was committed
/// afterwards.
#[derive(Clone, Copy, Debug)]
struct Read {
    heartbeat: u64,
    started: Instant,
}

/// The reads of the primary's heartbeat, oldest first. Omitting a read can only make a heartbeat
/// seem older.
#[derive(Debug, Default)]
pub(super) struct HeartbeatAge {
    primary_id: u64,
    reads: VecDeque<Read>,
}

impl HeartbeatAge {
    /// Records the result of a read that began at `started`.
    pub(super) fn observe(&mut self, primary_id: u64, heartbeat: u64, started: Instant) {
        let newest = self.reads.back().map(|read| read.heartbeat);
        if primary_id != self.primary_id || newest > Some(heartbeat) {
            self.primary_id = primary_id;
            self.reads.clear();
        } else if newest == Some(heartbeat) || self.reads.len() == MAX_READS {
            self.reads.pop_back();
        }
        self.reads.push_back(Read { heartbeat, started });
    }

    /// A replica with the `applied` heartbeat has all writes from before this time. Discards older
    /// reads.
    pub(super) fn complete_until(&mut self, applied: u64) -> Option<Instant> {
        let earlier = self.reads.partition_point(|read| read.heartbeat < applied);
        self.reads.drain(..earlier.checked_sub(1)?);
        self.reads.front().map(|read| read.started)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_heartbeat_is_as_old_as_the_last_read_that_did_not_see_it() {
        let origin = health_connection::now();
        let at = |second| origin + Duration::from_secs(second);
        let mut age = HeartbeatAge::default();
        for (case, second, primary_id, on_primary, applied, expected) in [
            ("the first read", 0, 1, 10, 10, None),
            ("a new heartbeat", 1, 1, 20, 20, Some(0)),
            ("it has not changed", 2, 1, 20, 20, Some(0)),
            ("the replica is behind", 3, 1, 30, 20, Some(0)),
            ("between two reads", 4, 1, 40, 25, Some(2)),
            ("it has caught up", 5, 1, 40, 40, Some(3)),
            ("the heartbeat went back", 6, 1, 5, 5, None),
            ("another primary", 7, 2, 50, 50, None),
        ] {
            age.observe(primary_id, on_primary, at(second));
            assert_eq!(age.complete_until(applied), expected.map(at), "{case}");
        }
    }
}
