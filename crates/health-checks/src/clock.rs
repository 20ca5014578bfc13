//! Reads the clocks, and computes deadlines that leave a check time to report what it waited for.
#![allow(clippy::disallowed_methods, reason = "the clocks are read here")]

use std::time::{Duration, Instant, SystemTime};

use health_core::integration::millis;

/// The monotonic clock. Within a tokio runtime whose clock is paused, it is paused as well.
pub(crate) fn instant() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// The monotonic clock of the system, which a test cannot pause. Use it for a comparison with CPU
/// time.
pub(crate) fn real_instant() -> Instant {
    Instant::now()
}

/// The milliseconds since `begin`, to the microsecond.
pub(crate) fn since_ms(begin: Instant) -> f64 {
    millis(instant().saturating_duration_since(begin))
}

/// The wall clock.
pub(crate) fn wall() -> SystemTime {
    SystemTime::now()
}

/// The usual `divisor` of [`before`]. It leaves a check a twentieth of its time to report a result.
pub(crate) const REPORT_TIME_DIVISOR: u32 = 20;

/// `deadline`, minus the remaining time divided by `divisor`.
pub(crate) fn before(now: Instant, deadline: Instant, divisor: u32) -> Instant {
    let reserve = deadline.saturating_duration_since(now) / divisor.max(1);
    deadline.checked_sub(reserve).unwrap_or(deadline)
}

/// `deadline`, minus a tenth of the remaining time, but at most `max`.
pub(crate) fn shortly_before(now: Instant, deadline: Instant, max: Duration) -> Instant {
    let reserve = (deadline.saturating_duration_since(now) / 10).min(max);
    deadline.checked_sub(reserve).unwrap_or(deadline)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_of_the_time_is_left() {
        let now = instant();
        let at = |ms| now + Duration::from_millis(ms);
        for (deadline, divisor, until) in
            [(0, 20, 0), (1000, 20, 950), (1000, 4, 750), (1000, 0, 0)]
        {
            assert_eq!(before(now, at(deadline), divisor), at(until));
        }
        let max = Duration::from_millis(20);
        for (deadline, until) in [(0, 0), (100, 90), (200, 180), (1000, 980)] {
            assert_eq!(shortly_before(now, at(deadline), max), at(until));
        }
        // A deadline in the past stays as it is.
        assert_eq!(before(at(5), now, 20), now);
        assert_eq!(shortly_before(at(5), now, max), now);
    }
}
