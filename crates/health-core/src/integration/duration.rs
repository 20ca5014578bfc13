//! Deserializes durations such as `"500ms"` or `"1m 30s"`, for `#[serde(with)]`.
//!
//! # Examples
//!
//! ```
//! use std::time::Duration;
//! use health_core::integration::duration;
//!
//! #[derive(serde::Deserialize)]
//! struct Config {
//!     #[serde(with = "duration")]
//!     interval: Duration,
//!     #[serde(default, with = "duration")]
//!     timeout: Option<Duration>,
//! }
//!
//! let config: Config = serde_json::from_str(r#"{"interval": "1m 30s"}"#)?;
//! assert_eq!((config.interval, config.timeout), (Duration::from_secs(90), None));
//! # Ok::<(), serde_json::Error>(())
//! ```

use std::fmt;
use std::time::Duration;

use serde::Deserializer;
use serde::de::{Error, Unexpected, Visitor};

/// Deserializes a `Duration`, or an `Option<Duration>` that is present.
///
/// # Errors
///
/// The value is not a string, or has no unit or an unknown one.
pub fn deserialize<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: From<Duration>,
{
    deserializer.deserialize_str(DurationVisitor).map(T::from)
}

struct DurationVisitor;

impl Visitor<'_> for DurationVisitor {
    type Value = Duration;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"a duration with a unit, such as "500ms", "5s" or "1m 30s""#)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Duration, E> {
        humantime::parse_duration(text)
            .ok()
            // `humantime` reads `5M` as five months.
            .filter(|_| !text.contains('M'))
            .ok_or_else(|| E::invalid_value(Unexpected::Str(text), &self))
    }
}
