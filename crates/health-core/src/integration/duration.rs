//! Parses durations such as `500ms` or `1m 30s`, in configuration files and on command lines.

use std::time::Duration;

use thiserror::Error;

use super::text::trim;

#[cfg(feature = "deserialize")]
pub use visitor::deserialize;

/// The error returned for a text that is not a duration.
#[derive(Clone, Copy, PartialEq, Eq, Error)]
pub enum DurationError {
    /// The text has no unit or an unknown one, or its number is out of range.
    #[error("expected a duration with a unit, such as 500ms, 5s or 1m 30s")]
    Invalid,
    /// `humantime` would read `30M` as 30 months.
    #[error("the unit `M` is ambiguous; write `m` for minutes")]
    CapitalM,
}

crate::sanitize::debug_as_sentence!(DurationError);

/// Parses a duration with a unit.
///
/// # Errors
///
/// The text has no unit, an unknown one, or `M`.
pub fn parse(text: &str) -> Result<Duration, DurationError> {
    match humantime::parse_duration(trim(text)) {
        Ok(_) if text.contains('M') => Err(DurationError::CapitalM),
        parsed => parsed.map_err(|_| DurationError::Invalid),
    }
}

/// Parses the duration of a command-line flag, where a plain number means seconds.
///
/// # Errors
///
/// The number is negative or too large, or [`parse`] refuses the text.
pub fn parse_flag(text: &str) -> Result<Duration, DurationError> {
    match trim(text).parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).map_err(|_| DurationError::Invalid),
        Err(_) => parse(text),
    }
}

#[cfg(feature = "deserialize")]
mod visitor {
    use std::fmt;
    use std::time::Duration;

    use serde::Deserializer;
    use serde::de::{Error, Unexpected, Visitor};

    /// Deserializes an optional duration, for `#[serde(with)]`. Null is `None`, like a missing key.
    ///
    /// # Errors
    ///
    /// The value is not a string, or [`parse`](super::parse) refuses it.
    ///
    /// # Examples
    ///
    /// ```
    /// use std::time::Duration;
    /// use health_core::integration::duration;
    ///
    /// #[derive(serde::Deserialize)]
    /// struct Config {
    ///     #[serde(default, with = "duration")]
    ///     interval: Option<Duration>,
    ///     #[serde(default, with = "duration")]
    ///     timeout: Option<Duration>,
    /// }
    ///
    /// let config: Config = serde_json::from_str(r#"{"interval": "1m 30s", "timeout": null}"#)?;
    /// assert_eq!((config.interval, config.timeout), (Some(Duration::from_secs(90)), None));
    /// # Ok::<(), serde_json::Error>(())
    /// ```
    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
        from.deserialize_option(DurationVisitor)
    }

    struct DurationVisitor;

    impl<'de> Visitor<'de> for DurationVisitor {
        type Value = Option<Duration>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(r#"a duration with a unit, such as "500ms", "5s" or "1m 30s""#)
        }

        fn visit_none<E: Error>(self) -> Result<Self::Value, E> {
            Ok(None)
        }

        fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
            Ok(None)
        }

        fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
            from.deserialize_str(self)
        }

        fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
            let duration = super::parse(text).map(Some);
            duration.map_err(|_| E::invalid_value(Unexpected::Str(text), &self))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::DurationError::{CapitalM, Invalid};
    use super::*;

    #[test]
    fn only_a_flag_may_lack_a_unit_and_nothing_may_have_a_capital_m() {
        for (text, in_file, in_flag) in [
            ("30m", Ok(1800), Ok(1800)),
            (" 1h 30min\n", Ok(5400), Ok(5400)),
            ("1month", Ok(2_630_016), Ok(2_630_016)),
            ("30", Err(Invalid), Ok(30)),
            ("30\r\n", Err(Invalid), Ok(30)),
            ("\u{feff}30\n", Err(Invalid), Ok(30)),
            ("\u{feff}30m\n", Ok(1800), Ok(1800)),
            ("30M", Err(CapitalM), Err(CapitalM)),
            ("1h 30 M", Err(CapitalM), Err(CapitalM)),
            ("30MS", Err(Invalid), Err(Invalid)),
            ("-1", Err(Invalid), Err(Invalid)),
            ("inf", Err(Invalid), Err(Invalid)),
            ("", Err(Invalid), Err(Invalid)),
        ] {
            assert_eq!(parse(text), in_file.map(Duration::from_secs), "{text}");
            assert_eq!(parse_flag(text), in_flag.map(Duration::from_secs), "{text}");
        }
    }
}
