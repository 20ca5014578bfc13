//! Reads the clocks, and computes deadlines that leave a check time to report what it waited for.
#![allow(clippy::disallowed_methods, reason = "the clocks are read here")]

use std::time::{Duration, Instant, SystemTime};

#[allow(unused_imports, reason = "each feature uses some of them")]
pub(crate) use health_connection::{before, now, since_ms};

/// The monotonic clock of the system, which a test cannot pause. Use it for a comparison with CPU
/// time.
pub(crate) fn real_instant() -> Instant {
    Instant::now()
}

/// The wall clock.
pub(crate) fn wall() -> SystemTime {
    SystemTime::now()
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
    fn a_tenth_of_the_time_is_left_up_to_a_limit() {
        let now = now();
        let at = |ms| now + Duration::from_millis(ms);
        let max = Duration::from_millis(20);
        for (deadline, until) in [(0, 0), (100, 90), (200, 180), (1000, 980)] {
            assert_eq!(shortly_before(now, at(deadline), max), at(until));
        }
        // A deadline in the past stays as it is.
        assert_eq!(shortly_before(at(5), now, max), now);
    }
}
