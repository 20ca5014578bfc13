//! Reads the clock, and computes deadlines that leave a check time to report what it waited for.

use std::time::Instant;

use health_core::CheckContext;
use health_core::integration::checks::REPORT_TIME_DIVISOR;
use health_core::integration::util::millis;

/// The monotonic clock. A paused runtime pauses it.
#[allow(clippy::disallowed_methods, reason = "the clock is read here")]
pub fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// The milliseconds since `begin`, to the microsecond.
pub fn since_ms(begin: Instant) -> f64 {
    millis(now().saturating_duration_since(begin))
}

/// Returns the time at which a check should stop waiting. It is shortly before the check's timeout,
/// so that the check can still report what it waited for.
pub fn deadline(cx: &CheckContext) -> Instant {
    before(now(), cx.deadline(), REPORT_TIME_DIVISOR)
}

/// `deadline`, minus the remaining time divided by `divisor`.
pub fn before(now: Instant, deadline: Instant, divisor: u32) -> Instant {
    let reserve = deadline.saturating_duration_since(now) / divisor.max(1);
    deadline.checked_sub(reserve).unwrap_or(deadline)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_part_of_the_time_is_left() {
        let now = now();
        let at = |ms| now + Duration::from_millis(ms);
        for (deadline, divisor, until) in
            [(0, 20, 0), (1000, 20, 950), (1000, 4, 750), (1000, 0, 0)]
        {
            assert_eq!(before(now, at(deadline), divisor), at(until));
        }
        // A deadline in the past stays as it is.
        assert_eq!(before(at(5), now, 20), now);
    }
}
