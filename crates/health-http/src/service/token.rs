//! Bearer tokens. They are compared in constant time, and never logged.

use std::fmt;

use health_core::integration::text::trim;
use health_core::integration::util::debug_as_sentence;
use http::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use subtle::{Choice, ConstantTimeEq};
use thiserror::Error;

/// The shortest token, in bytes. Failed attempts are not limited, so a short token is guessed
/// within seconds.
const MIN_TOKEN: usize = 16;
/// The longest token, in bytes.
const MAX_TOKEN: usize = 256;

/// A bearer token that gives a client access to the details.
///
/// Pass it to [`details_with_token`](crate::HealthServiceBuilder::details_with_token). Tokens are
/// compared in constant time, and never appear in `Debug` output, errors or log lines.
///
/// # Examples
///
/// ```
/// use health_http::Token;
/// let token = Token::new("Zm9vYmFy0123456789").unwrap();
/// assert_eq!(format!("{token:?}"), "Token(..)");
/// assert!(Token::new("abc").is_err());
/// ```
#[derive(Clone)]
pub struct Token {
    /// Padded with zeros, so that the time of a comparison does not depend on the length.
    padded: Box<[u8; MAX_TOKEN]>,
}

/// The error returned by [`Token::new`]. It never contains the token.
#[derive(Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The token has fewer than 16 bytes. The field is its length.
    #[error("the token has {0} bytes; at least {MIN_TOKEN} are required")]
    TooShort(usize),
    /// The token has more than 256 bytes. The field is its length.
    #[error("the token has {0} bytes; at most {MAX_TOKEN} are allowed")]
    TooLong(usize),
    /// The token has a character that is not allowed in an `Authorization` header.
    #[error("the token contains a character other than a-z A-Z 0-9 - . _ ~ + / =")]
    Character,
}

debug_as_sentence!(TokenError);

impl Token {
    /// Creates a token from `secret`, such as the output of `openssl rand -hex 32`.
    ///
    /// Surrounding white space and a byte order mark are removed, so the contents of a file can be
    /// passed as they are.
    ///
    /// # Errors
    ///
    /// Fails if the secret has fewer than 16 or more than 256 bytes, or contains a character that
    /// RFC 6750 (section 2.1) does not allow in a bearer token.
    pub fn new(secret: &str) -> Result<Self, TokenError> {
        let secret = trim(secret).as_bytes();
        let padded = padded(secret).ok_or(TokenError::TooLong(secret.len()))?;
        if secret.len() < MIN_TOKEN {
            return Err(TokenError::TooShort(secret.len()));
        }
        if !secret.iter().all(|byte| is_allowed(*byte)) {
            return Err(TokenError::Character);
        }
        Ok(Self { padded })
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

fn is_allowed(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~+/=".contains(&byte)
}

/// Pads `secret` with zeros; `None` if it is too long. A token has no zeros, so different tokens
/// stay different.
fn padded(secret: &[u8]) -> Option<Box<[u8; MAX_TOKEN]>> {
    let mut padded = Box::new([0; MAX_TOKEN]);
    padded.get_mut(..secret.len())?.copy_from_slice(secret);
    Some(padded)
}

/// Whether the request has one of `tokens`. It is compared with all of them, so that the time does
/// not depend on which one matches.
pub(crate) fn is_presented(tokens: &[Token], headers: &HeaderMap) -> bool {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let (Some(value), None) = (values.next(), values.next()) else {
        // Reject duplicate headers: a proxy in front may have checked the other one.
        return false;
    };
    let Some(presented) = bearer(value).and_then(padded) else {
        return false;
    };
    let matches = tokens.iter().fold(Choice::from(0), |found, token| {
        found | token.padded.ct_eq(&*presented)
    });
    matches.into()
}

/// The token of `Bearer TOKEN`; the scheme in any case (RFC 9110, section 11.1).
fn bearer(value: &HeaderValue) -> Option<&[u8]> {
    let (scheme, token) = value.as_bytes().split_at_checked("bearer ".len())?;
    let token = token.trim_ascii();
    (scheme.eq_ignore_ascii_case(b"bearer ") && !token.is_empty() && !token.contains(&0))
        .then_some(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn presented(values: &[&[u8]]) -> bool {
        let tokens = ["old-and-long-secret", "new-and-long-secret"]
            .map(|secret| Token::new(secret).unwrap());
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(AUTHORIZATION, HeaderValue::from_bytes(value).unwrap());
        }
        is_presented(&tokens, &headers)
    }

    #[test]
    fn only_one_complete_token_is_valid() {
        let huge = format!("Bearer {}", "x".repeat(10_000));
        let longer = format!("Bearer old-and-long-secret{}", "x".repeat(MAX_TOKEN));
        for (values, good) in [
            (&[&b"Bearer old-and-long-secret"[..]][..], true),
            (&[b"Bearer new-and-long-secret"], true),
            (&[b"bearer new-and-long-secret"], true),
            (&[b"BEARER  new-and-long-secret "], true),
            (&[], false),
            (&[b""], false),
            (&[b"Bearer"], false),
            (&[b"Bearer "], false),
            (&[b"Bearer    "], false),
            (&[b"Bearer old-and-long-secre"], false),
            (&[b"Bearer old-and-long-secrets"], false),
            (&[b"Bearer Old-and-long-secret"], false),
            (&[b"Bearer old-and-long-secret new-and-long-secret"], false),
            (&[b"Bearerold-and-long-secret"], false),
            (&[b"Basic old-and-long-secret"], false),
            (&[b"old-and-long-secret"], false),
            (&[b"Bearer \xff\xfe"], false),
            (&["Bearer öld-and-long-secret".as_bytes()], false),
            (&[huge.as_bytes()], false),
            (&[longer.as_bytes()], false),
            (
                &[b"Bearer old-and-long-secret", b"Bearer old-and-long-secret"],
                false,
            ),
            (&[b"Bearer x", b"Bearer old-and-long-secret"], false),
        ] {
            assert_eq!(presented(values), good, "{values:?}");
        }
        assert!(!is_presented(&[], &HeaderMap::new()));
    }

    #[test]
    fn invalid_tokens_are_refused() {
        for (secret, error) in [
            ("", TokenError::TooShort(0)),
            (" \n", TokenError::TooShort(0)),
            ("123456789012345\n", TokenError::TooShort(15)),
            ("two rather long words", TokenError::Character),
            ("schlüssel-schlüssel", TokenError::Character),
            ("0123456789\0abcdef", TokenError::Character),
            (&"x".repeat(257), TokenError::TooLong(257)),
        ] {
            let refused = Token::new(secret).unwrap_err();
            assert_eq!(refused, error, "{secret}");
            assert_eq!(format!("{refused:?}"), refused.to_string());
            assert!(secret.trim().is_empty() || !refused.to_string().contains(secret));
        }
        assert!(Token::new(&"x".repeat(256)).is_ok());
        assert!(Token::new("read-from-a-file\n").is_ok());
    }
}
