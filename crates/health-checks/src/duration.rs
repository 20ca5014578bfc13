//! Formats and validates durations.

use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::invalid::InvalidCheck;

/// The default range of a duration option: from a nanosecond to a century.
pub(crate) const MIN_DURATION: Duration = Duration::from_nanos(1);
pub(crate) const MAX_DURATION: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Displays a duration in a message: `2.5 s`, `350 ms`, `0.12 ms`.
pub(crate) struct HumanDuration(pub(crate) Duration);

impl HumanDuration {
    /// NaN and negative numbers are displayed as more than a century.
    pub(crate) fn from_millis(ms: f64) -> Self {
        Self(Duration::try_from_secs_f64(ms / 1e3).unwrap_or(Duration::MAX))
    }
}

impl fmt::Display for HumanDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = millis(self.0);
        if self.0 > MAX_DURATION {
            f.write_str("more than a century")
        } else if ms >= 1000.0 {
            write!(f, "{} s", ms.round() / 1000.0)
        } else if ms >= 1.0 {
            write!(f, "{} ms", (ms * 10.0).round() / 10.0)
        } else {
            write!(f, "{ms} ms")
        }
    }
}

/// Returns `duration` if it is in `range`. `subject`, such as `a latency`, names it in the error.
pub(crate) fn validate_duration(
    check: &'static str,
    subject: &str,
    duration: Duration,
    range: RangeInclusive<Duration>,
) -> Result<Duration, InvalidCheck> {
    if range.contains(&duration) {
        return Ok(duration);
    }
    let (min, max) = range.into_inner();
    let min = if min == MIN_DURATION {
        "more than 0".to_owned()
    } else {
        format!("at least {}", HumanDuration(min))
    };
    let max = if max == MAX_DURATION {
        "a century".to_owned()
    } else {
        HumanDuration(max).to_string()
    };
    Err(InvalidCheck::new(
        check,
        format!(
            "{subject} cannot be {}; give {min}, at most {max}",
            HumanDuration(duration)
        ),
    ))
}

/// Converts to milliseconds for a detail, rounded to microseconds.
pub(crate) fn millis(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1e6).round() / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_out_of_range_are_refused() {
        for (duration, range, expected) in [
            (MIN_DURATION, MIN_DURATION..=MAX_DURATION, None),
            (MAX_DURATION, MIN_DURATION..=MAX_DURATION, None),
            (
                Duration::ZERO,
                MIN_DURATION..=MAX_DURATION,
                Some("x: a latency cannot be 0 ms; give more than 0, at most a century"),
            ),
            (
                Duration::MAX,
                Duration::ZERO..=Duration::from_secs(60),
                Some(
                    "x: a latency cannot be more than a century; give at least 0 ms, at most 60 s",
                ),
            ),
        ] {
            let result = validate_duration("x", "a latency", duration, range);
            let refused = result.err().map(|refused| refused.to_string());
            assert_eq!(refused.as_deref(), expected);
        }
    }

    #[test]
    fn durations_in_messages() {
        for (nanos, shown) in [
            (0, "0 ms"),
            (120_400, "0.12 ms"),
            (999_999, "1 ms"),
            (1_260_000, "1.3 ms"),
            (350_000_000, "350 ms"),
            (999_999_900, "1 s"),
            (2_500_000_000, "2.5 s"),
            (10_000_000_000, "10 s"),
            (u64::MAX, "more than a century"),
        ] {
            assert_eq!(
                HumanDuration(Duration::from_nanos(nanos)).to_string(),
                shown
            );
        }
        for (ms, shown) in [
            (0.0, "0 ms"),
            (99.94, "99.9 ms"),
            (7_200_000.0, "7200 s"),
            (f64::MAX, "more than a century"),
            (f64::NAN, "more than a century"),
        ] {
            assert_eq!(HumanDuration::from_millis(ms).to_string(), shown);
        }
    }
}
