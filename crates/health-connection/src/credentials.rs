//! Reads the user and password of a URL, and keeps them out of errors.

use std::fmt;

use health_core::integration::text::trim;
use percent_encoding::percent_decode_str;

/// User and password of a URL. Its `Debug` shows neither.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The user.
    pub user: String,
    /// The password, if there is one.
    pub password: Option<String>,
}

impl Credentials {
    /// Decodes a percent-encoded user and password; `None` if one is not valid UTF-8, or the user
    /// is empty.
    pub fn decode(user: &str, password: Option<&str>) -> Option<Self> {
        let user = percent_decode(user).filter(|user| !user.is_empty())?;
        let password = match password {
            Some(password) => Some(percent_decode(password)?),
            None => None,
        };
        Some(Self { user, password })
    }
}

fn percent_decode(encoded: &str) -> Option<String> {
    let decoded = percent_decode_str(encoded).decode_utf8().ok()?;
    Some(decoded.into_owned())
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

/// Describes a parameter of a URL for an error, as ``the parameter `name` `` or `a parameter`.
///
/// A password with unescaped characters can be mistaken for a parameter, so only a plausible name
/// is shown.
pub fn describe_parameter(name: &str) -> String {
    let is_word = name
        .bytes()
        .all(|byte| byte.is_ascii_alphabetic() || b"_-".contains(&byte));
    if is_word && (1..=32).contains(&name.len()) {
        format!("the parameter `{name}`")
    } else {
        "a parameter".to_owned()
    }
}

/// Splits a list of URLs at its commas, and trims each.
///
/// Returns `None` if a comma may be part of a password, as in `user:a@b,c@host`. So a later URL
/// without a scheme may only repeat the login of the first.
pub fn split_urls(list: &str) -> Option<Vec<&str>> {
    let urls: Vec<_> = list.split(',').map(trim).collect();
    let first = login_of(urls.first()?);
    let is_separate =
        |url: &&str| url.contains("://") || login_of(url).is_none_or(|login| Some(login) == first);
    urls.iter().all(is_separate).then_some(urls)
}

fn login_of(url: &str) -> Option<&str> {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.rsplit_once('@').map(|(login, _)| login)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn userinfo_is_decoded() {
        for (encoded, user, password) in [
            (("root", None), "root", None),
            (("root", Some("")), "root", Some("")),
            (("root", Some("sw0rdfish")), "root", Some("sw0rdfish")),
            (("ro%40ot", Some("sw%3A%2F0")), "ro@ot", Some("sw:/0")),
            (("root", Some("a:b")), "root", Some("a:b")),
        ] {
            let read = Credentials::decode(encoded.0, encoded.1).unwrap();
            assert_eq!(
                (read.user.as_str(), read.password.as_deref()),
                (user, password)
            );
            assert!(!format!("{read:?}").contains("ro"), "{read:?}");
        }
        for (user, password) in [
            ("", None),
            ("", Some("sw0rdfish")),
            ("%ff", Some("sw0rdfish")),
            ("root", Some("%ff")),
        ] {
            assert_eq!(Credentials::decode(user, password), None, "{user}");
        }
    }
}
