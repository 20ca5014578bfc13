//! Conversions of numbers and times that may round or saturate, and how times are serialized.

use std::time::{Duration, SystemTime};

use serde::{Serialize, Serializer};

/// A float as a whole number, rounded; 0 for NaN and negative numbers.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates"
)]
pub(crate) fn round(value: f64) -> u64 {
    value.round() as u64
}

/// A time in nanoseconds, at most 584 years.
pub(crate) fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// A time in microseconds.
pub(crate) fn microseconds(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// Seconds as a time; 0 if they are negative, and at most 584 years.
pub(crate) fn duration(seconds: f64) -> Duration {
    Duration::from_nanos(round(seconds * 1e9))
}

/// Serializes a time as seconds.
pub(crate) fn seconds<S: Serializer>(time: &Duration, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_f64(time.as_secs_f64())
}

/// Serializes a wall time as seconds since 1970.
pub(crate) fn unix_seconds<S: Serializer>(time: &SystemTime, to: S) -> Result<S::Ok, S::Error> {
    let since = time.duration_since(SystemTime::UNIX_EPOCH);
    seconds(&since.unwrap_or_default(), to)
}

/// Serializes an optional time as seconds.
#[expect(clippy::ref_option, reason = "serde passes a reference")]
pub(crate) fn optional_seconds<S: Serializer>(
    time: &Option<Duration>,
    to: S,
) -> Result<S::Ok, S::Error> {
    time.map(|time| time.as_secs_f64()).serialize(to)
}
