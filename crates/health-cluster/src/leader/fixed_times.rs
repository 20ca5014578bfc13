//! The times at which a job with [`at`](crate::JobBuilder::at) is due. Pure. Times are Unix
//! milliseconds.

use std::time::Duration;

use crate::clock::millis;

/// The times that are an offset after each multiple of a period.
#[derive(Clone, Copy, Debug)]
pub(super) struct FixedTimes {
    period_ms: u64,
    offset_ms: u64,
}

impl FixedTimes {
    pub(super) fn new(period: Duration, offset: Duration) -> Self {
        let period_ms = millis(period).max(1);
        Self {
            period_ms,
            offset_ms: millis(offset) % period_ms,
        }
    }

    /// The first of the times that is later than `time_ms`.
    pub(super) fn after(self, time_ms: u64) -> u64 {
        let Some(since_first) = time_ms.checked_sub(self.offset_ms) else {
            return self.offset_ms;
        };
        time_ms.saturating_add(self.period_ms - since_first % self.period_ms)
    }

    /// When the next round is due, given the time in the job's record. A release with another
    /// offset or period may have stored that.
    pub(super) fn next_due(self, stored_ms: Option<u64>, now_ms: u64) -> u64 {
        match stored_ms {
            // The time was missed.
            Some(due_ms) if due_ms <= now_ms => due_ms,
            // The nearest of the times, so that a changed offset neither adds nor skips a round.
            Some(due_ms) if (due_ms - now_ms) / 2 < self.period_ms => {
                self.after(due_ms.saturating_sub(self.period_ms.div_ceil(2)))
            }
            // The job is new, its period was longer, or a clock was far ahead.
            _ => self.after(now_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn a_round_is_due_at_the_next_time_unless_one_was_missed() {
        // In hours. The hour 50 is 02:00 on the third day.
        for (period, offset, stored, now, due) in [
            (24, 2, None, 0, 2),
            (24, 2, None, 49, 50),
            (24, 2, None, 50, 74),
            (24, 0, None, 50, 72),
            (24, 2, Some(74), 60, 74),
            (24, 2, Some(50), 200, 50),
            // The clock is behind that of the leader that ran the round of the hour 50.
            (24, 2, Some(74), 49, 74),
            // The offset has changed.
            (24, 4, Some(74), 51, 76),
            (24, 23, Some(74), 58, 71),
            (24, 0, Some(74), 73, 72),
            // The period has changed, or a clock was far ahead.
            (1, 0, Some(74), 60, 61),
            (24, 2, Some(65), 64, 74),
            (24, 2, Some(9_000), 60, 74),
        ] {
            let [period, offset] = [period, offset].map(|hours| Duration::from_secs(hours * 3600));
            let stored_ms = stored.map(|hours| hours * HOUR_MS);
            let due_ms = FixedTimes::new(period, offset).next_due(stored_ms, now * HOUR_MS);
            assert_eq!(
                due_ms,
                due * HOUR_MS,
                "{period:?} {offset:?} {stored:?} {now}"
            );
        }
    }
}
