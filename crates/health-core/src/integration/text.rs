//! Reads text that may have a byte order mark, UTF-16 encoding or surrounding white space.

#[cfg(feature = "decode")]
use std::borrow::Cow;

/// The character with which Windows programs begin a file. `cat` moves it to the middle of one.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// Removes the white space and the byte order marks around a value, such as a URL or a name.
pub fn trim(value: &str) -> &str {
    value.trim_matches(|c: char| c.is_whitespace() || c == BYTE_ORDER_MARK)
}

/// The other names under which `value` may have stored data, in the order in which to look for it:
/// as it is given, and without its white space. None of them equals its [`trim`].
pub fn untrimmed(value: &str) -> Vec<&str> {
    let mut names = vec![value, value.trim()];
    names.dedup();
    names.retain(|name| *name != trim(value));
    names
}

/// Decodes a file as UTF-8, or as the UTF-16 that its byte order mark announces, and removes that
/// mark.
///
/// # Errors
///
/// Fails if the file has invalid bytes. The error is the text with U+FFFD in their place.
#[cfg(feature = "decode")]
pub fn decode(file: &[u8]) -> Result<Cow<'_, str>, Cow<'_, str>> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(file);
    if is_malformed { Err(text) } else { Ok(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_ends_of_a_value_are_trimmed() {
        for (value, expected) in [
            ("\u{feff} a\r\n", "a"),
            (" \u{feff}a\u{a0}", "a"),
            ("a \u{feff}b", "a \u{feff}b"),
            ("\u{feff}\n", ""),
        ] {
            assert_eq!(trim(value), expected);
        }
    }

    #[test]
    fn stored_data_is_sought_under_the_given_name_first() {
        for (value, expected) in [
            ("a", &[][..]),
            ("a\n", &["a\n"]),
            ("\u{feff}a", &["\u{feff}a"]),
            ("\u{feff}a\n", &["\u{feff}a\n", "\u{feff}a"]),
        ] {
            assert_eq!(untrimmed(value), expected);
        }
    }

    #[cfg(feature = "decode")]
    #[test]
    fn a_file_means_the_same_with_a_mark() {
        for file in health_testkit::input::marked("é\u{feff}\n") {
            assert_eq!(decode(&file), Ok("é\u{feff}\n".into()));
        }
        assert_eq!(decode(b"Zo\xeb"), Err("Zo\u{fffd}".into()));
    }
}
