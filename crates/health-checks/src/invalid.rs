//! The error for connection settings that cannot be used.

use health_core::integration::util::{debug_as_sentence, truncate};
use thiserror::Error;

const MAX_PROBLEM_BYTES: usize = 512;

/// The error for connection settings that cannot be used, such as a malformed URL or an unreadable
/// certificate.
///
/// The `connect` constructors of the server crates and the TLS settings return it. The message is
/// one short line without credentials, so it is safe to log.
///
/// # Examples
///
/// ```
/// # #[cfg(feature = "tls")] {
/// use health_checks::tls::Tls;
///
/// let error = Tls::with_roots_pem("not a certificate").unwrap_err();
/// assert!(error.to_string().contains("expected PEM"));
/// # }
/// ```
#[derive(Clone, PartialEq, Eq, Error)]
#[error("{subject}: {problem}")]
pub struct InvalidSettings {
    subject: &'static str,
    pub(crate) problem: String,
}

debug_as_sentence!(InvalidSettings);

impl InvalidSettings {
    /// Creates an error about `subject`, such as `postgres`. The text must not contain credentials.
    #[doc(hidden)]
    pub fn new(subject: &'static str, problem: impl Into<String>) -> Self {
        let problem = problem.into();
        let mut shown: String = truncate(&problem, MAX_PROBLEM_BYTES)
            .chars()
            .map(|c| if c.is_control() { '\u{fffd}' } else { c })
            .collect();
        if problem.len() > MAX_PROBLEM_BYTES {
            shown.push('…');
        }
        Self {
            subject,
            problem: shown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_is_one_short_line() {
        for (problem, expected) in [
            ("plain".to_owned(), "x: plain".to_owned()),
            (
                "a\0b\nc\u{1b}[0m".to_owned(),
                "x: a\u{fffd}b\u{fffd}c\u{fffd}[0m".to_owned(),
            ),
            ("é".repeat(9_999), format!("x: {}…", "é".repeat(256))),
        ] {
            let error = InvalidSettings::new("x", problem);
            assert_eq!(error.to_string(), expected);
            assert_eq!(format!("{error:?}"), expected);
        }
    }
}
