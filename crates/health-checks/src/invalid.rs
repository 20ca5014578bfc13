//! The error of an invalid check.

use health_core::integration::truncate;
use thiserror::Error;

const MAX_PROBLEM_BYTES: usize = 512;

/// Why the options of a check are invalid, and the remedy. It contains no credentials, and is one line of
/// bounded length.
///
/// # Examples
///
/// ```
/// # #[cfg(feature = "system")] {
/// use health_checks::system::MemoryCheck;
/// let refused = MemoryCheck::new().limits(0.9, 0.5).unwrap_err();
/// assert!(refused.to_string().starts_with("memory: "));
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{check}: {problem}")]
pub struct InvalidCheck {
    check: &'static str,
    problem: String,
}

impl InvalidCheck {
    /// An error for a check of this name. The text must not contain credentials.
    pub fn new(check: &'static str, problem: impl Into<String>) -> Self {
        let problem = problem.into();
        let mut shown: String = truncate(&problem, MAX_PROBLEM_BYTES)
            .chars()
            .map(|c| if c.is_control() { '\u{fffd}' } else { c })
            .collect();
        if problem.len() > MAX_PROBLEM_BYTES {
            shown.push('…');
        }
        Self {
            check,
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
            assert_eq!(InvalidCheck::new("x", problem).to_string(), expected);
        }
    }
}
