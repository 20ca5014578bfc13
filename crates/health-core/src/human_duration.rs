//! Displays durations in messages and log lines. The page's `format.js` follows the same rules.

use std::fmt;
use std::iter;
use std::time::Duration;

// In nanoseconds.
const MICROSECOND: u128 = 1_000;
const MILLISECOND: u128 = 1_000 * MICROSECOND;
const SECOND: u128 = 1_000 * MILLISECOND;
const MINUTE: u128 = 60 * SECOND;
const HOUR: u128 = 60 * MINUTE;
const DAY: u128 = 24 * HOUR;

/// The units above a second, largest first: name, length, and the shortest duration that uses it.
const LARGE_UNITS: [(&str, u128, u128); 3] = [
    ("days", DAY, 2 * DAY),
    ("h", HOUR, HOUR),
    ("min", MINUTE, 2 * MINUTE),
];

/// Displays a duration exactly: `350 ms`, `1.25 s`, `60 s`, `2.5 min`, `24 h`.
///
/// Wrap a setting directly, and a measurement with [`rounded`](Self::rounded) or
/// [`compared`](Self::compared). [`parse`](crate::integration::duration::parse) accepts the text.
#[derive(Clone, Copy, Debug)]
pub struct HumanDuration(pub Duration);

impl HumanDuration {
    /// Rounds a measurement to a tenth of its unit, or to a whole unit from 100 units on: `12.3 s`,
    /// `312 ms`. Less than a millisecond is rounded to microseconds.
    pub fn rounded(measured: Duration) -> Self {
        Self(round(measured, usual_step(measured)))
    }

    /// Rounds a measurement that is shown beside its `limit`. It keeps enough digits to stay on the
    /// same side of the limit: `5.003 s` beside `5 s`.
    pub fn compared(measured: Duration, limit: Duration) -> Self {
        let finer = |step: &u128| (*step > 1).then(|| (step / 10).min(SECOND));
        let shown = iter::successors(Some(usual_step(measured)), finer)
            .map(|step| round(measured, step))
            .find(|shown| shown.cmp(&limit) == measured.cmp(&limit));
        Self(shown.unwrap_or(measured))
    }
}

/// The precision of a measurement, in nanoseconds.
fn usual_step(measured: Duration) -> u128 {
    let nanos = measured.as_nanos();
    let unit = match LARGE_UNITS.into_iter().find(|(.., from)| nanos >= *from) {
        Some((_, unit, _)) => unit,
        None if nanos >= SECOND => SECOND,
        None if nanos >= MILLISECOND => MILLISECOND,
        None => return MICROSECOND,
    };
    if nanos < 100 * unit { unit / 10 } else { unit }
}

/// Rounds to the nearest multiple of `step` nanoseconds that a `Duration` can hold.
fn round(duration: Duration, step: u128) -> Duration {
    let excess = duration.as_nanos() % step;
    let nanos = |nanos| Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
    let below = duration.saturating_sub(nanos(excess));
    if 2 * excess < step {
        return below;
    }
    below.checked_add(nanos(step)).unwrap_or(below)
}

impl fmt::Display for HumanDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanos = self.0.as_nanos();
        let large_unit = LARGE_UNITS
            .into_iter()
            .find(|(_, unit, from)| nanos >= *from && nanos.is_multiple_of(unit / 10));
        let (name, unit) = match large_unit {
            Some((name, unit, _)) => (name, unit),
            None if (1..SECOND).contains(&nanos) => ("ms", MILLISECOND),
            None => ("s", SECOND),
        };

        let billionths = nanos % unit * 1_000_000_000 / unit;
        let number = format!("{}.{billionths:09}", nanos / unit);
        let number = number.trim_end_matches('0').trim_end_matches('.');
        write!(f, "{number} {name}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::integration::duration::parse;

    fn time(text: &str) -> Duration {
        parse(text).unwrap()
    }

    #[test]
    fn a_setting_is_exact_and_a_measurement_is_rounded() {
        for (exact, rounded) in [
            ("0 s", "0 s"),
            ("0.000001 ms", "0 s"),
            ("0.1204 ms", "0.12 ms"),
            ("0.999999 ms", "1 ms"),
            ("1.26 ms", "1.3 ms"),
            ("312.4 ms", "312 ms"),
            ("999.9 ms", "1 s"),
            ("1.000000001 s", "1 s"),
            ("12.34 s", "12.3 s"),
            ("60 s", "60 s"),
            ("100 s", "100 s"),
            ("119.5 s", "2 min"),
            ("125 s", "2.1 min"),
            ("2.5 min", "2.5 min"),
            ("3599 s", "1 h"),
            ("67 min", "1.1 h"),
            ("24 h", "24 h"),
            ("49 h", "2 days"),
            ("115.7 days", "116 days"),
        ] {
            assert_eq!(HumanDuration(time(exact)).to_string(), exact);
            assert_eq!(HumanDuration::rounded(time(exact)).to_string(), rounded);
        }
    }

    #[test]
    fn the_longest_duration_does_not_overflow() {
        let exact = HumanDuration(Duration::MAX).to_string();
        assert_eq!(exact, "18446744073709551615.999999999 s");
        let rounded = HumanDuration::rounded(Duration::MAX).to_string();
        assert_eq!(rounded, "213503982334601 days");
        let compared = HumanDuration::compared(Duration::MAX, Duration::MAX);
        assert_eq!(compared.0, Duration::MAX);
    }

    #[test]
    fn rounding_keeps_a_measurement_on_its_side_of_the_limit() {
        for (measured, limit, shown) in [
            ("6.6321 s", "5 s", "6.6 s"),
            ("5 s", "5 s", "5 s"),
            ("5.0032 s", "5 s", "5.003 s"),
            ("4.9996 s", "5 s", "4.9996 s"),
            ("1.2461 s", "1.24 s", "1.25 s"),
            ("1.24 s", "1.24 s", "1.24 s"),
            ("3601.2 s", "1 h", "3601 s"),
            ("1 ns", "0 s", "0.000001 ms"),
        ] {
            let compared = HumanDuration::compared(time(measured), time(limit));
            assert_eq!(compared.to_string(), shown);
        }
    }
}
