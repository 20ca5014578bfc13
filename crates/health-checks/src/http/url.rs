//! The URL of a check, and where a redirect from it leads.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use http::uri::PathAndQuery;
use iri_string::types::{UriAbsoluteStr, UriReferenceStr, UriStr};
use percent_encoding::{AsciiSet, percent_decode_str, percent_encode};
use thiserror::Error;

use crate::endpoint::Endpoint;

/// Why a URL is invalid. The message never quotes the URL, which may contain a password.
#[derive(Debug, Error, PartialEq, Eq)]
pub(super) enum UrlError {
    #[error(
        "its URL cannot be read; give `http://host/path`, with special characters percent-encoded"
    )]
    Unreadable,
    #[error("its URL is neither `http` nor `https`; give one that is")]
    Scheme,
    #[error(
        "its URL has no host, or no good one; give a name in ASCII or an IP address, and a port from 1 to 65535 if any"
    )]
    Host,
}

/// Not allowed in URLs, but people and servers use them, and curl accepts them.
const TOLERATED: AsciiSet = AsciiSet::EMPTY
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

/// An HTTP URL without credentials and fragment. It is displayed without its query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Url {
    secure: bool,
    endpoint: Endpoint,
    path: PathAndQuery,
}

impl Url {
    /// Reads `text`. Credentials in it are returned as the value of the header `authorization`.
    pub(super) fn parse(text: &str) -> Result<(Self, Option<HeaderValue>), UrlError> {
        let text = encoded(text.as_bytes());
        let uri = UriStr::new(&text).map_err(|_| UrlError::Unreadable)?;
        let secure = match uri.scheme_str() {
            scheme if scheme.eq_ignore_ascii_case("https") => true,
            scheme if scheme.eq_ignore_ascii_case("http") => false,
            _ => return Err(UrlError::Scheme),
        };
        let authority = uri.authority_components().ok_or(UrlError::Host)?;
        let port = match authority.port() {
            None | Some("") => default_port(secure),
            Some(port) => port.parse().map_err(|_| UrlError::Host)?,
        };
        let endpoint = Endpoint::new(authority.host(), port).ok_or(UrlError::Host)?;
        let path = match (uri.path_str(), uri.query_str()) {
            ("", None) => "/".to_owned(),
            (path, None) => path.to_owned(),
            (path, Some(query)) => format!("{}?{query}", if path.is_empty() { "/" } else { path }),
        };
        let path = path.parse().map_err(|_| UrlError::Unreadable)?;
        let credentials = authority.userinfo().and_then(basic_authorization);
        let url = Self {
            secure,
            endpoint,
            path,
        };
        Ok((url, credentials))
    }

    /// Resolves `location` against this URL (RFC 3986 section 5). Credentials in it are dropped.
    pub(super) fn redirected(&self, location: &[u8]) -> Result<Self, UrlError> {
        let location = encoded(location);
        let location = UriReferenceStr::new(&location).map_err(|_| UrlError::Unreadable)?;
        let base = format!("{}{}", self.origin(), self.path);
        let base = UriAbsoluteStr::new(&base).map_err(|_| UrlError::Unreadable)?;
        let resolved = location.resolve_against(base).to_string();
        Ok(Self::parse(&resolved)?.0)
    }

    pub(super) fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    pub(super) fn is_secure(&self) -> bool {
        self.secure
    }

    pub(super) fn path(&self) -> &PathAndQuery {
        &self.path
    }

    pub(super) fn has_origin_of(&self, other: &Self) -> bool {
        self.secure == other.secure
            && self.endpoint.port() == other.endpoint.port()
            && self
                .endpoint
                .host()
                .eq_ignore_ascii_case(other.endpoint.host())
    }

    /// The value of the header `host`.
    pub(super) fn authority(&self) -> String {
        let all = self.endpoint.to_string();
        let port = format!(":{}", default_port(self.secure));
        all.strip_suffix(&port).unwrap_or(&all).to_owned()
    }

    fn origin(&self) -> String {
        let scheme = if self.secure { "https" } else { "http" };
        format!("{scheme}://{}", self.authority())
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.origin(), self.path.path())
    }
}

/// Percent-encodes the [`TOLERATED`] characters and non-ASCII bytes of `url`.
fn encoded(url: &[u8]) -> String {
    let mut url = percent_encode(url, &TOLERATED).to_string();
    // Brackets are only allowed around the host.
    let authority = url.find("//").map_or(0, |slashes| slashes + 2);
    let path = url
        .get(authority..)
        .and_then(|rest| rest.find(['/', '?', '#']));
    if let Some(path) = path {
        let path = url.split_off(authority + path);
        url += &path.replace('[', "%5B").replace(']', "%5D");
    }
    url
}

/// Builds the header value for Basic authentication (RFC 7617).
fn basic_authorization(user_info: &str) -> Option<HeaderValue> {
    let (user, password) = user_info.split_once(':').unwrap_or((user_info, ""));
    let mut pair: Vec<u8> = percent_decode_str(user).collect();
    pair.push(b':');
    pair.extend(percent_decode_str(password));
    let mut value: HeaderValue = format!("Basic {}", STANDARD.encode(pair)).parse().ok()?;
    value.set_sensitive(true);
    Some(value)
}

fn default_port(secure: bool) -> u16 {
    if secure { 443 } else { 80 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(text: &str) -> Url {
        Url::parse(text).unwrap().0
    }

    #[test]
    fn credentials_become_a_sensitive_header() {
        for (user_info, value) in [
            // The example of RFC 7617.
            (
                "Aladdin:open%20sesame",
                "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==",
            ),
            ("user", "Basic dXNlcjo="),
            ("u:a:b", "Basic dTphOmI="),
        ] {
            let header = basic_authorization(user_info).unwrap();
            assert_eq!(header, value, "{user_info}");
            assert_eq!(format!("{header:?}"), "Sensitive");
        }
    }

    #[test]
    fn urls_are_parsed_and_displayed() {
        for (text, authority, path, shown) in [
            ("http://a", "a", "/", "http://a/"),
            ("HTTP://a:80/", "a", "/", "http://a/"),
            ("http://a:/x", "a", "/x", "http://a/x"),
            ("https://a:443/x/y", "a", "/x/y", "https://a/x/y"),
            ("https://a:80/", "a:80", "/", "https://a:80/"),
            ("http://a?q=hunter2", "a", "/?q=hunter2", "http://a/"),
            (
                "http://a/x?q=hunter2#part",
                "a",
                "/x?q=hunter2",
                "http://a/x",
            ),
            ("http://u:hunter2@a/", "a", "/", "http://a/"),
            (
                "http://u:hunter2@[::1]:8080/",
                "[::1]:8080",
                "/",
                "http://[::1]:8080/",
            ),
            ("http://[::1]/", "[::1]", "/", "http://[::1]/"),
            (
                "http://[::1]/ü b?x[]={1}|2",
                "[::1]",
                "/%C3%BC%20b?x%5B%5D=%7B1%7D%7C2",
                "http://[::1]/%C3%BC%20b",
            ),
            (
                "http://2852039166/",
                "2852039166",
                "/",
                "http://2852039166/",
            ),
        ] {
            let url = url(text);
            assert_eq!(url.authority(), authority, "{text}");
            assert_eq!(url.path(), path, "{text}");
            assert_eq!(url.to_string(), shown, "{text}");
        }
    }

    #[test]
    fn invalid_urls_are_refused() {
        use UrlError::{Host, Scheme, Unreadable};
        for (text, error) in [
            ("", Unreadable),
            ("/path", Unreadable),
            ("host:80", Scheme),
            ("ftp://a/", Scheme),
            ("file:///etc/passwd", Scheme),
            ("http:", Host),
            ("http:/a", Host),
            ("http://", Host),
            ("http:///x", Host),
            ("http://:80/", Host),
            ("http://a:0/", Host),
            ("http://a:65536/", Host),
            ("http://a:b/", Unreadable),
            ("http://a b/", Host),
            ("http://a/\r\nx", Unreadable),
            ("http://ä/", Host),
            ("http://a/%", Unreadable),
            ("http://a%41/", Host),
            ("http://[::1/", Unreadable),
            ("http://[v1.x]/", Host),
            ("http://u:p@ss@a/", Unreadable),
        ] {
            assert_eq!(Url::parse(text).unwrap_err(), error, "{text:?}");
        }
    }

    #[test]
    fn locations_are_resolved() {
        let base = url("https://a:8443/x/y?q=1");
        for (location, resolved) in [
            ("https://b/z", "https://b/z"),
            ("//b/z", "https://b/z"),
            ("/z", "https://a:8443/z"),
            ("z", "https://a:8443/x/z"),
            ("../z", "https://a:8443/z"),
            ("../../../z", "https://a:8443/z"),
            ("", "https://a:8443/x/y"),
            ("http://u:hunter2@b/", "http://b/"),
            (
                "http://[::ffff:169.254.169.254]/",
                "http://[::ffff:169.254.169.254]/",
            ),
        ] {
            assert_eq!(
                base.redirected(location.as_bytes()).unwrap().to_string(),
                resolved,
                "{location}"
            );
        }
        assert_eq!(base.redirected(b"?r=2").unwrap().path(), "/x/y?r=2");
        for bad in ["ftp://b/", "https://", "%", "http://b:0/"] {
            assert!(base.redirected(bad.as_bytes()).is_err(), "{bad}");
        }
    }

    #[test]
    fn origins() {
        let base = url("https://a.example/x");
        for (other, same) in [
            ("https://A.example:443/y", true),
            ("http://a.example:443/x", false),
            ("https://a.example:444/x", false),
            ("https://b.example/x", false),
        ] {
            assert_eq!(base.has_origin_of(&url(other)), same, "{other}");
        }
    }
}
