//! Deserializes optional durations such as `"500ms"` or `"1m 30s"`, for `#[serde(with)]`.
//!
//! # Examples
//!
//! ```
//! use std::time::Duration;
//! use health_core::integration::duration;
//!
//! #[derive(serde::Deserialize)]
//! struct Config {
//!     #[serde(default, with = "duration")]
//!     interval: Option<Duration>,
//!     #[serde(default, with = "duration")]
//!     timeout: Option<Duration>,
//! }
//!
//! let config: Config = serde_json::from_str(r#"{"interval": "1m 30s", "timeout": null}"#)?;
//! assert_eq!((config.interval, config.timeout), (Some(Duration::from_secs(90)), None));
//! # Ok::<(), serde_json::Error>(())
//! ```

use std::fmt;
use std::time::Duration;

use serde::Deserializer;
use serde::de::{Error, Unexpected, Visitor};

/// Deserializes a duration. Null is `None`, like a missing key.
///
/// # Errors
///
/// The value is not a string, or has no unit or an unknown one.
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
        humantime::parse_duration(text)
            .ok()
            // `humantime` reads `5M` as five months.
            .filter(|_| !text.contains('M'))
            .map(Some).ok_or_else(|| E::invalid_value(Unexpected::Str(text), &self))
    }
}
