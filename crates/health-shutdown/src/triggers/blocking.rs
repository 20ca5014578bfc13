//! Decides whether a worker has blocked the whole runtime outside of an attempt. Pure.

use std::time::Duration;

/// Counts ticks and reads no clock, so a suspension of the process counts as one tick.
pub(super) struct BlockDetector {
    timeout: Duration,
    tick: Duration,
    /// For how long the worker has occupied a thread outside of an attempt.
    occupied: Duration,
}

impl BlockDetector {
    pub(super) fn new(timeout: Duration, tick: Duration) -> Self {
        Self {
            timeout,
            tick,
            occupied: Duration::ZERO,
        }
    }

    /// Records one tick, at which the runtime has not responded for `stall`. Returns whether the
    /// worker is hung.
    pub(super) fn observe(&mut self, occupies_thread: bool, stall: Duration) -> bool {
        if occupies_thread {
            self.occupied += self.tick;
        } else {
            self.occupied = Duration::ZERO;
        }
        self.occupied >= self.timeout && stall >= self.timeout
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_is_hung_if_it_occupies_a_thread_of_a_stalled_runtime_for_its_timeout() {
        // A character for each second: whether the worker occupies a thread, and the stall. The
        // timeout is 3 s.
        for (worker, stalls, expected) in [
            ("######", "012345", Some(3)),
            // The other threads work, or stall only briefly.
            ("######", "000000", None),
            ("######", "000120", None),
            // Another task blocks the runtime.
            ("......", "012345", None),
            ("##.##.", "012345", None),
        ] {
            let second = Duration::from_secs(1);
            let mut detector = BlockDetector::new(second * 3, second);
            let hung_at = worker
                .chars()
                .zip(stalls.chars())
                .position(|(worker, stall)| {
                    detector.observe(worker == '#', second * stall.to_digit(10).unwrap())
                });
            assert_eq!(hung_at, expected, "{worker} {stalls}");
        }
    }
}
