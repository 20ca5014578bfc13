//! Proves an upper bound of a lag, for routing reads and throttling writes.
//!
//! Nothing is interpolated: the leader may have written everything just after a poll started.

use std::time::Duration;

use crate::convert::nanoseconds;

/// The maximum number of checkpoints. Each takes 16 bytes.
const CAPACITY: usize = 160;

/// The leader had not written beyond `position` at this time.
#[derive(Clone, Copy, Debug)]
struct Checkpoint {
    position: u64,
    /// In nanoseconds.
    at: u64,
}

/// The checkpoints of one leader, in order. Removing one can only raise a bound.
#[derive(Debug, Default)]
pub(crate) struct Checkpoints(Vec<Checkpoint>);

impl Checkpoints {
    /// Records a position that was read at `started` or later.
    pub(crate) fn observe(&mut self, position: u64, started: Duration) {
        let mut at = nanoseconds(started);
        match self.0.last() {
            None => self.0.reserve_exact(CAPACITY),
            // The reading is out of date.
            Some(newest) if position < newest.position => return,
            Some(newest) => at = at.max(newest.at),
        }
        self.0.pop_if(|newest| newest.position == position);
        if self.0.len() == CAPACITY {
            self.thin(at);
        }
        self.0.push(Checkpoint { position, at });
    }

    /// A follower at `applied` has all entries that were written before this time.
    pub(crate) fn complete_until(&self, applied: u64) -> Option<Duration> {
        let reached = self.0.partition_point(|point| point.position <= applied);
        let checkpoint = self.0.get(reached.checked_sub(1)?)?;
        Some(Duration::from_nanos(checkpoint.at))
    }

    /// Frees a quarter of the table. A bound rises by a small share of itself.
    fn thin(&mut self, now: u64) {
        let mut divisor = 32;
        while self.0.len() > CAPACITY * 3 / 4 {
            self.0.dedup_by(|next, kept| {
                (next.at - kept.at).saturating_mul(divisor) <= now - next.at
            });
            divisor = divisor * 3 / 4;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn only_a_position_that_was_read_is_proof() {
        let mut checkpoints = Checkpoints::default();
        for (second, position) in [(1, 100), (2, 200), (3, 200), (4, 150), (9, 300)] {
            checkpoints.observe(position, secs(second));
        }
        for (applied, until) in [
            (99, None),
            (100, Some(1)),
            (199, Some(1)),
            (200, Some(3)),
            (299, Some(3)),
            (300, Some(9)),
        ] {
            assert_eq!(
                checkpoints.complete_until(applied),
                until.map(secs),
                "{applied}"
            );
        }
    }

    #[test]
    fn a_bound_stays_true_and_close_in_a_full_table() {
        let mut checkpoints = Checkpoints::default();
        let time = |step: u64| Duration::from_millis(100 * step);
        for now in 0..60_000 {
            checkpoints.observe(now, time(now));
            for lag in [0, 3, 20, 600, 36_000]
                .into_iter()
                .filter(|lag| *lag <= now)
            {
                let until = checkpoints.complete_until(now - lag).unwrap();
                let bound = time(now).saturating_sub(until);
                assert!(
                    (time(lag)..=time(lag + lag / 4)).contains(&bound),
                    "{bound:?} for {lag}"
                );
            }
        }
        assert_eq!(checkpoints.0.capacity(), CAPACITY);
    }
}
