//! Finds the user and the password in an address, so that no error shows them.

use std::net::IpAddr;

use crate::sanitize::redact::MASK;

/// The error for a URL whose login [is ambiguous](is_ambiguous).
pub const AMBIGUOUS: &str = "the URL has an `@` after its host, so the end of its password is \
    unclear; write special characters of a password as %XX, and any other `@` as %40";

/// Whether an `@` after the host of `url` may end a password with an unescaped `/`, `?` or `#`.
///
/// A parser reads `https://user:a@b/c@host` as a URL of the host `b`. So messages would show a part
/// of the password, and another server would get the rest.
pub fn is_ambiguous(url: &str) -> bool {
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    let is_web = scheme.to_ascii_lowercase().starts_with("http");
    let end = rest.find(|c| matches!(c, '/' | '?' | '#') || is_web && c == '\\');
    let (authority, after) = rest.split_at(end.unwrap_or(rest.len()));
    // The text between the host and the `@`.
    let Some((between, _)) = after.rsplit_once('@') else {
        return false;
    };

    let (login, server) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (host, port) = match server.rsplit_once(':') {
        Some((host, port)) if !server.ends_with(']') => (host, Some(port)),
        _ => (server, None),
    };
    if port.is_some_and(|port| port.parse::<u16>().is_err()) {
        return true;
    }
    if is_localhost_or_ip(host) {
        return false;
    }

    let is_domain = host.contains('.');
    // As in `/users/@me` and `?email=a@b`.
    let is_usual = between.ends_with('/') || between.contains('?') && between.contains('=');
    if login.contains(':') {
        !(is_usual && (is_domain || port.is_some()))
    } else {
        // `user:123/c@host` has a password that begins like a port.
        port.is_some() && !is_domain && !is_usual && between.matches('/').count() < 2
    }
}

fn is_localhost_or_ip(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}

/// Masks everything before the last `@`. Use it to show a value that should be a `HOST:PORT`, but
/// may be a URL.
pub fn mask(address: &str) -> String {
    match address.rsplit_once('@') {
        Some((_, server)) => format!("{MASK}@{server}"),
        None => address.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_told_from_a_path_and_a_query() {
        for (url, expected) in [
            ("https://user:a@b/c@host", true),
            ("https://user:a@b/@host", true),
            ("https://user:a@b.c/d@host", true),
            ("https://user:a@b?c=d@host", true),
            ("https://user:a@b#c@host", true),
            (r"HTTPS://user:a@b\c@host", true),
            ("https://user:/a/b@host", true),
            ("https://first.last:a/b@host", true),
            ("https://user:123/c@host", true),
            ("https://user:123?@host", true),
            ("https://ann@corp:123#c@host", true),
            ("https://user:a@b@host/c", false),
            (r"mysql://user:a\b@host/c", false),
            ("https://host/users/@me", false),
            ("https://host/ann@example.com", false),
            ("https://token@host/?email=a@b", false),
            ("http://api:8080/@me", false),
            ("http://api:8080?email=a@b", false),
            ("http://api:8080/users/ann@example.com", false),
            ("http://cdn.example.com:8080/react@18", false),
            ("https://user:a@example.com/users/@me", false),
            ("http://user:a@api:8080/?email=a@b", false),
            ("http://user:a@[::1]/c@d", false),
        ] {
            assert_eq!(is_ambiguous(url), expected, "{url}");
        }
    }
}
