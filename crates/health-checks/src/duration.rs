//! Formats durations.

use std::fmt;
use std::time::Duration;

use health_core::integration::millis;

/// A century. Longer durations are not displayed.
const MAX_DURATION: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Displays a duration in a message: `2.5 s`, `350 ms`, `0.12 ms`.
#[derive(Debug)]
pub struct HumanDuration(pub Duration);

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

#[cfg(test)]
mod tests {
    use super::*;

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
