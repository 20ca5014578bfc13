//! The times at which a job with [`at`](crate::JobBuilder::at) is due. Pure. Times are Unix
//! milliseconds.

use std::time::Duration;

#[cfg(feature = "jiff")]
use super::zone::JobZone;
use crate::clock::millis;

/// The times that are an offset after each multiple of a period, in UTC or in a time zone.
#[derive(Clone, Debug)]
pub(super) struct FixedTimes {
    period_ms: u64,
    offset_ms: u64,
    #[cfg(feature = "jiff")]
    zone: Option<JobZone>,
}

impl FixedTimes {
    pub(super) fn new(period: Duration, offset: Duration) -> Self {
        let period_ms = millis(period).max(1);
        Self {
            period_ms,
            offset_ms: millis(offset) % period_ms,
            #[cfg(feature = "jiff")]
            zone: None,
        }
    }

    /// Reads the times on the clocks of `zone`. The period must then be whole days.
    #[cfg(feature = "jiff")]
    pub(super) fn in_zone(self, zone: Option<JobZone>) -> Self {
        Self { zone, ..self }
    }

    /// The first of the times that is later than `time_ms`.
    pub(super) fn after(&self, time_ms: u64) -> u64 {
        #[cfg(feature = "jiff")]
        if let Some(zone) = &self.zone {
            return self.after_in(zone, time_ms);
        }
        self.next_on_clock(time_ms)
    }

    /// Each local time has exactly one Unix time, so a change of the clocks neither adds nor skips
    /// a round.
    #[cfg(feature = "jiff")]
    fn after_in(&self, zone: &JobZone, time_ms: u64) -> u64 {
        // No zone is two days away from UTC, so one of five local times is the next.
        let mut local_ms = time_ms.saturating_sub(millis(Duration::from_hours(48)));
        for _ in 0..5 {
            local_ms = self.next_on_clock(local_ms);
            if let Some(due_ms) = zone.unix_ms(local_ms).filter(|due_ms| *due_ms > time_ms) {
                return due_ms;
            }
        }
        u64::MAX
    }

    /// The first of the times after `time_ms`, on a clock whose days all have 24 hours.
    fn next_on_clock(&self, time_ms: u64) -> u64 {
        let Some(since_first) = time_ms.checked_sub(self.offset_ms) else {
            return self.offset_ms;
        };
        time_ms.saturating_add(self.period_ms - since_first % self.period_ms)
    }

    /// The one of the times that is nearest to `time_ms`.
    fn nearest(&self, time_ms: u64) -> u64 {
        self.after(time_ms.saturating_sub(self.period_ms.div_ceil(2)))
    }

    /// When the next round is due, given the time in the job's record. A release with another
    /// offset, zone or period may have stored that.
    pub(super) fn next_due(&self, stored_ms: Option<u64>, now_ms: u64) -> u64 {
        match stored_ms {
            // The time was missed.
            Some(due_ms) if due_ms <= now_ms && self.nearest(due_ms) <= now_ms => due_ms,
            // The nearest of the times, so that a changed offset neither adds nor skips a round.
            Some(due_ms) if due_ms.saturating_sub(now_ms) / 2 < self.period_ms => {
                self.nearest(due_ms)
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
            // The old time has passed. A round at once would be followed by one at the new time.
            (24, 4, Some(74), 75, 76),
            (24, 4, Some(74), 77, 74),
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

#[cfg(test)]
#[cfg(feature = "jiff")]
mod local_tests {
    use jiff::Timestamp;

    use super::*;

    const DAY: Duration = Duration::from_hours(24);

    fn times(zone: &str, days: u32, minutes: u64) -> FixedTimes {
        FixedTimes::new(DAY * days, Duration::from_mins(minutes)).in_zone(Some(zone.into()))
    }

    fn unix_ms(utc: &str) -> u64 {
        let time: Timestamp = format!("{utc}Z").parse().unwrap();
        time.as_millisecond().try_into().unwrap()
    }

    #[test]
    fn each_period_has_one_time_when_the_clocks_change() {
        // The zone, the period in days, the offset in minutes, and consecutive times in UTC.
        #[rustfmt::skip]
        let cases = [
            // 02:30 is skipped, and then repeated.
            ("Europe/Berlin", 1, 150, ["2024-03-30T01:30", "2024-03-31T01:30", "2024-04-01T00:30"]),
            ("Europe/Berlin", 1, 150, ["2024-10-26T00:30", "2024-10-27T00:30", "2024-10-28T01:30"]),
            ("Europe/Berlin", 1, 180, ["2024-03-30T02:00", "2024-03-31T01:00", "2024-04-01T01:00"]),
            // Midnight is skipped, and 23:30 is repeated.
            ("America/Santiago", 1, 0, ["2022-09-10T04:00", "2022-09-11T04:00", "2022-09-12T03:00"]),
            ("America/Santiago", 1, 1410, ["2022-04-02T02:30", "2022-04-03T02:30", "2022-04-04T03:30"]),
            // The clocks change by half an hour.
            ("Australia/Lord_Howe", 1, 135, ["2023-09-29T15:45", "2023-09-30T15:45", "2023-10-01T15:15"]),
            // Friday, 30 December is skipped: each day, and on Fridays.
            ("Pacific/Apia", 1, 150, ["2011-12-29T12:30", "2011-12-30T12:30", "2011-12-31T12:30"]),
            ("Pacific/Apia", 7, 1590, ["2011-12-23T12:30", "2011-12-30T12:30", "2012-01-05T12:30"]),
            // Sundays at 02:30.
            ("Europe/Berlin", 7, 4470, ["2024-03-24T01:30", "2024-03-31T01:30", "2024-04-07T00:30"]),
            ("Europe/Berlin", 7, 4470, ["2024-10-20T00:30", "2024-10-27T00:30", "2024-11-03T01:30"]),
        ];
        for (zone, days, minutes, expected) in cases {
            let times = times(zone, days, minutes);
            let [first, second, third] = expected.map(unix_ms);
            for (last_ms, due_ms) in [(first, second), (second, third)] {
                // A leader that takes over at any minute in between agrees.
                for now_ms in (last_ms..due_ms).step_by(60_000) {
                    assert_eq!(times.after(now_ms), due_ms, "{zone} {expected:?}");
                    assert_eq!(times.next_due(Some(due_ms), now_ms), due_ms, "{zone}");
                }
                assert_eq!(times.next_due(Some(due_ms), due_ms), due_ms, "{zone}");
            }
        }
    }

    #[test]
    fn a_time_beyond_the_calendar_is_never_due() {
        let times = times("Europe/Berlin", 1, 150);
        assert_eq!(times.after(u64::MAX), u64::MAX);
        assert_eq!(times.next_due(Some(u64::MAX), 0), 90 * 60_000);
    }
}
