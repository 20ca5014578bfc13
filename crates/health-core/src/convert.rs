//! Converts counts and durations to floats, for metrics and details.

use std::time::Duration;

/// Converts a count to `f64`.
#[expect(clippy::cast_precision_loss, reason = "exact up to 2^53")]
pub fn to_f64(count: u64) -> f64 {
    count as f64
}

/// Converts a duration to milliseconds, rounded to microseconds.
pub fn millis(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1e6).round() / 1e3
}
