//! Times and durations as the formats write them: RFC 3339, whole nanoseconds, `24h0m0s`.

use std::fmt;
use std::time::Duration;
#[cfg(any(feature = "ui", test))]
use std::time::SystemTime;

pub(crate) use health_core::integration::json::{Timestamp, nanos};

/// Milliseconds since 1970; 0 for a time before.
#[cfg(feature = "ui")]
pub(crate) fn unix_millis(time: SystemTime) -> u64 {
    let since = time
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// An uptime, written in whole seconds: `24h0m0s`, `1m5s`, `7s`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Uptime(pub(crate) Duration);

impl fmt::Display for Uptime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0.as_secs();
        let hours = seconds / 3600;
        let minutes = seconds / 60 % 60;
        let seconds = seconds % 60;
        match (hours, minutes) {
            (0, 0) => write!(f, "{seconds}s"),
            (0, _) => write!(f, "{minutes}m{seconds}s"),
            _ => write!(f, "{hours}h{minutes}m{seconds}s"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uptimes() {
        for (seconds, text) in [
            (0, "0s"),
            (59, "59s"),
            (60, "1m0s"),
            (3599, "59m59s"),
            (3600, "1h0m0s"),
            (86_400, "24h0m0s"),
            (90_061, "25h1m1s"),
        ] {
            assert_eq!(Uptime(Duration::from_secs(seconds)).to_string(), text);
        }
    }

    #[test]
    fn any_wall_time_can_be_written() {
        let epoch = SystemTime::UNIX_EPOCH;
        for (time, text) in [
            (epoch, "1970-01-01T00:00:00.000Z"),
            (epoch - Duration::from_secs(1), "1970-01-01T00:00:00.000Z"),
            (
                epoch + Duration::from_millis(1_700_000_000_123),
                "2023-11-14T22:13:20.123Z",
            ),
            (
                // In the year 19391. On Windows, `SystemTime` ends in 30828.
                epoch + Duration::from_secs(1 << 39),
                "9999-12-31T23:59:59.000Z",
            ),
        ] {
            assert_eq!(Timestamp(time).to_string(), text);
        }
    }

    #[test]
    fn nanoseconds_saturate() {
        assert_eq!(nanos(Duration::from_millis(5)), 5_000_000);
        assert_eq!(nanos(Duration::MAX), i64::MAX);
    }
}
