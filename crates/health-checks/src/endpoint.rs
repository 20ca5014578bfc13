//! A host and a port.

use std::fmt;
use std::net::Ipv6Addr;

use health_core::integration::text::trim;

/// The longest name of DNS, RFC 1035 section 2.3.4.
const MAX_NAME: usize = 253;
const MAX_LABEL: usize = 63;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    host: String,
    port: u16,
}

impl Endpoint {
    /// Reads `host:port`, `1.2.3.4:port`, `[::1]:port`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let text = trim(text);
        Self::try_parse(text).ok_or_else(|| {
            let text = Quoted(text);
            format!(
                "{text} is not an endpoint; expected `host:port`, with an IPv6 address in brackets"
            )
        })
    }

    /// Like [`parse`](Self::parse), but returns `None` if `text` is invalid.
    pub(crate) fn try_parse(text: &str) -> Option<Self> {
        let (host, digits) = text.rsplit_once(':')?;
        // `parse` accepts a sign.
        if !digits.bytes().all(|b| b.is_ascii_digit()) {
            return None;
        }
        Self::new(host, digits.parse().ok()?)
    }

    /// `host` is written as in a URL, with an IPv6 address in brackets.
    pub(crate) fn new(host: &str, port: u16) -> Option<Self> {
        let host = match host.strip_prefix('[') {
            Some(rest) => rest.strip_suffix(']').filter(|host| is_ipv6(host))?,
            None => Some(host).filter(|host| is_name(host))?,
        };
        (port != 0).then(|| Self {
            host: host.to_owned(),
            port,
        })
    }

    /// The name or the address, without brackets.
    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// Accepts names, also with underscores, and IPv4 addresses.
pub(crate) fn is_name(host: &str) -> bool {
    let name = host.trim_suffix('.');
    name.len() <= MAX_NAME
        && name.split('.').all(|label| {
            (1..=MAX_LABEL).contains(&label.len())
                && label
                    .bytes()
                    .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'))
        })
}

/// Accepts a scope, as in `fe80::1%eth0`.
fn is_ipv6(host: &str) -> bool {
    let (address, scope) = host.split_once('%').unwrap_or((host, "x"));
    address.parse::<Ipv6Addr>().is_ok()
        && (1..=MAX_LABEL).contains(&scope.len())
        && scope
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_'))
}

/// Displays user input in backticks, unless it may contain a credential.
pub(crate) struct Quoted<'a>(pub(crate) &'a str);

impl Quoted<'_> {
    /// Whether the text has only the characters of a host and a port, and so is not a URL with a
    /// password.
    fn is_safe_to_show(&self) -> bool {
        (1..=MAX_NAME).contains(&self.0.len())
            && self
                .0
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | ':' | '-' | '[' | ']'))
    }
}

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_safe_to_show() {
            write!(f, "`{}`", self.0)
        } else {
            f.write_str("the text")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_parsed_and_displayed() {
        for (text, host, port) in [
            ("db:5432", "db", 5432),
            ("db.example.com.:1", "db.example.com.", 1),
            ("_x._tcp.example.com:1", "_x._tcp.example.com", 1),
            ("10.0.0.1:65535", "10.0.0.1", 65535),
            ("127.9.9.9:80", "127.9.9.9", 80),
            ("LocalHost:80", "LocalHost", 80),
            ("localhost.:80", "localhost.", 80),
            ("[::1]:80", "::1", 80),
            ("[::ffff:127.0.0.1]:80", "::ffff:127.0.0.1", 80),
            ("[fe80::1%eth0]:80", "fe80::1%eth0", 80),
        ] {
            let endpoint = Endpoint::parse(text).unwrap();
            assert_eq!((endpoint.host(), endpoint.port()), (host, port), "{text}");
            assert_eq!(endpoint.to_string(), text);
        }
    }

    #[test]
    fn errors_of_invalid_endpoints_show_no_secrets() {
        let long_label = format!("{}:1", "a".repeat(64));
        let long_name = format!("{}a:1", "a.".repeat(127));
        for text in [
            "",
            ":",
            ":80",
            "db",
            "db:",
            "db:0",
            "db:65536",
            "db:+1",
            "db:-1",
            "db: 1",
            "d b:1",
            "::1:80",
            "[::1]",
            "[::1",
            "[]:80",
            "[db]:80",
            "[::1%]:80",
            "a..b:1",
            ".:1",
            "http://db:80",
            "user:hunter2@db:80",
            "hunter2/@db:80",
            "dä:1",
            "db\n:1",
            "db\0:1",
            &long_label,
            &long_name,
        ] {
            let error = Endpoint::parse(text).unwrap_err();
            assert!(error.contains("`host:port`"));
            assert!(!error.contains("hunter2"), "{error}");
        }
        let error = Endpoint::parse("db").unwrap_err();
        assert!(error.contains("`db`"), "{error}");
    }
}
