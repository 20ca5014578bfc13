//! Maps a number to a status by two limits, and formats numbers for messages.

use std::fmt;
use std::ops::RangeInclusive;

use health_core::Status;

use crate::validation::Validation;

/// The valid limits of a fraction: over 0, and at most 1.
pub const FRACTIONS: RangeInclusive<f64> = f64::MIN_POSITIVE..=1.0;

/// The values at which a check becomes degraded and unhealthy.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct StatusLimits<N = f64> {
    degraded: N,
    unhealthy: N,
    direction: Direction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    /// High numbers are bad.
    Rising,
    /// Low numbers are bad.
    Falling,
}

impl<N: Copy + PartialOrd> StatusLimits<N> {
    /// Degraded and unhealthy from these values up.
    pub const fn rising(degraded: N, unhealthy: N) -> Self {
        Self {
            degraded,
            unhealthy,
            direction: Direction::Rising,
        }
    }

    /// Degraded and unhealthy below these values.
    pub const fn falling(degraded: N, unhealthy: N) -> Self {
        Self {
            degraded,
            unhealthy,
            direction: Direction::Falling,
        }
    }

    /// The status of `value`, and the limit that it has passed or would pass next. NaN is
    /// unhealthy.
    pub fn judge(self, value: N) -> (Status, N) {
        if !self.is_within(value, self.unhealthy) {
            (Status::Unhealthy, self.unhealthy)
        } else if !self.is_within(value, self.degraded) {
            (Status::Degraded, self.degraded)
        } else {
            (Status::Healthy, self.degraded)
        }
    }

    /// Whether `value` is on the healthy side of `limit`. False for NaN.
    fn is_within(self, value: N, limit: N) -> bool {
        match self.direction {
            Direction::Rising => value < limit,
            Direction::Falling => value >= limit,
        }
    }

    /// Whether a value that gets worse is degraded before it is unhealthy. False for NaN.
    pub fn is_ordered(self) -> bool {
        match self.direction {
            Direction::Rising => self.degraded <= self.unhealthy,
            Direction::Falling => self.degraded >= self.unhealthy,
        }
    }

    /// Describes invalid limits, and the valid order. `option` is their setter, and `show` formats
    /// a limit.
    pub fn refusal(self, option: &str, show: impl Fn(N) -> String) -> String {
        let order = match self.direction {
            Direction::Rising => "<=",
            Direction::Falling => ">=",
        };
        format!(
            "invalid {option} ({}, {}): expected degraded {order} unhealthy",
            show(self.degraded),
            show(self.unhealthy)
        )
    }
}

impl StatusLimits {
    /// Validates rising limits of a fraction. The unhealthy one may be infinite, which means never.
    ///
    /// # Errors
    ///
    /// Fails as [`validate`](Self::validate) does.
    pub fn validate_fractions(self, option: &str) -> Validation {
        if self.unhealthy == f64::INFINITY && FRACTIONS.contains(&self.degraded) {
            return Ok(());
        }
        self.validate(option, FRACTIONS)
            .map_err(|problem| format!("{problem}, except that unhealthy may be infinite"))
    }

    /// Validates that the limits are within `range` and in the right order.
    ///
    /// # Errors
    ///
    /// The problem names `option` and the valid limits.
    pub fn validate(self, option: &str, range: RangeInclusive<f64>) -> Validation {
        if self.is_ordered() && range.contains(&self.degraded) && range.contains(&self.unhealthy) {
            return Ok(());
        }
        let (min, max) = range.into_inner();
        let bounds = if min > 0.0 && min <= f64::MIN_POSITIVE {
            format!("both over 0 and at most {}", HumanNumber(max))
        } else {
            format!("both from {} to {}", HumanNumber(min), HumanNumber(max))
        };
        let refusal = self.refusal(option, |limit| HumanNumber(limit).to_string());
        Err(format!("{refusal}, {bounds}"))
    }
}

/// Displays any number in a few characters.
#[derive(Debug)]
pub struct HumanNumber(pub f64);

impl fmt::Display for HumanNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = self.0.abs();
        if size >= 1e15 || (size < 1e-6 && size > 0.0) {
            write!(f, "{:.3e}", self.0)
        } else {
            write!(f, "{}", (self.0 * 1e6).round() / 1e6)
        }
    }
}

/// Percent with one decimal, rounded down, so that 0.9999 does not read as 100 %.
pub fn percent(fraction: f64) -> f64 {
    floor_percent(fraction, 10.0)
}

/// Like [`percent`] with two decimals, for error rates and quantiles.
pub fn fine_percent(fraction: f64) -> f64 {
    floor_percent(fraction, 100.0)
}

fn floor_percent(fraction: f64, scale: f64) -> f64 {
    // The addend keeps 0.95 from becoming 94.9.
    (fraction * 100.0 * scale + 1e-9).floor() / scale
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_judged_in_both_directions() {
        use Status::{Degraded, Healthy, Unhealthy};
        let rising = StatusLimits::rising(0.8, 0.9);
        let falling = StatusLimits::falling(21.0, 3.0);
        for (limits, value, verdict) in [
            (rising, 0.0, (Healthy, 0.8)),
            (rising, 0.799, (Healthy, 0.8)),
            (rising, 0.8, (Degraded, 0.8)),
            (rising, 0.9, (Unhealthy, 0.9)),
            (rising, f64::INFINITY, (Unhealthy, 0.9)),
            (rising, f64::NAN, (Unhealthy, 0.9)),
            (falling, 90.0, (Healthy, 21.0)),
            (falling, 21.0, (Healthy, 21.0)),
            (falling, 20.9, (Degraded, 21.0)),
            (falling, 3.0, (Degraded, 21.0)),
            (falling, 2.9, (Unhealthy, 3.0)),
            (falling, -1.0, (Unhealthy, 3.0)),
            (falling, f64::NAN, (Unhealthy, 3.0)),
        ] {
            assert_eq!(limits.judge(value), verdict, "{value} by {limits:?}");
        }
    }

    #[test]
    fn numbers_are_short() {
        for (number, expected) in [
            (0.0, "0"),
            (0.95, "0.95"),
            (2.0 / 3.0, "0.666667"),
            (-3.0, "-3"),
            (1e15, "1.000e15"),
            (f64::MAX, "1.798e308"),
            (f64::MIN, "-1.798e308"),
            (f64::MIN_POSITIVE, "2.225e-308"),
            (f64::INFINITY, "inf"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(HumanNumber(number).to_string(), expected);
        }
        let refused = StatusLimits::rising(f64::MAX, f64::MIN).validate("x", 0.0..=1.0);
        assert!(refused.unwrap_err().len() < 120);
    }

    #[test]
    fn invalid_limits_are_refused() {
        let rising = StatusLimits::rising(0.8, 0.9);
        let falling = StatusLimits::falling(21.0, 3.0);
        for (limits, degraded, unhealthy, good) in [
            (rising, 0.5, 0.5, true),
            (rising, 0.0, 1.0, true),
            (rising, 0.6, 0.5, false),
            (rising, -0.1, 0.5, false),
            (rising, 0.5, 1.1, false),
            (rising, f64::NAN, 0.5, false),
            (rising, 0.5, f64::NAN, false),
            (falling, 1.0, 0.5, true),
            (falling, 0.5, 1.0, false),
        ] {
            let set = StatusLimits {
                degraded,
                unhealthy,
                ..limits
            }
            .validate("x", 0.0..=1.0);
            assert_eq!(set.is_ok(), good, "{degraded} {unhealthy} by {limits:?}");
        }
        for (limits, range, remedy) in [
            (rising, 0.0..=1.0, "degraded <= unhealthy, both from 0 to 1"),
            (
                rising,
                f64::MIN_POSITIVE..=1.0,
                "degraded <= unhealthy, both over 0 and at most 1",
            ),
            (
                falling,
                0.0..=90.0,
                "degraded >= unhealthy, both from 0 to 90",
            ),
        ] {
            let limits = StatusLimits {
                degraded: f64::NAN,
                ..limits
            };
            let problem = limits.validate("inode_limits", range).unwrap_err();
            for fact in ["inode_limits", "NaN", remedy] {
                assert!(problem.contains(fact), "{problem}");
            }
        }
    }

    #[test]
    fn limits_read_as_they_were_written() {
        for hundredths in 1..=100_u32 {
            let fraction = f64::from(hundredths) / 100.0;
            assert_eq!(percent(fraction).to_string(), hundredths.to_string());
        }
        for ten_thousandths in 1..=10_000_u32 {
            let fraction = f64::from(ten_thousandths) / 10_000.0;
            let read = f64::from(ten_thousandths) / 100.0;
            assert_eq!(fine_percent(fraction).to_string(), read.to_string());
        }
    }

    #[test]
    fn percentages_are_rounded_down() {
        for (fraction, read) in [
            (0.0, "0"),
            (0.9499, "94.9"),
            (0.9999, "99.9"),
            (1.0, "100"),
            (5.0, "500"),
            (f64::INFINITY, "inf"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(percent(fraction).to_string(), read, "{fraction}");
        }
    }
}
