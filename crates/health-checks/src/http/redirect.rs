//! Decides where a redirect leads, and what is sent there.

use std::io;

use reqwest::header::{CONTENT_TYPE, HeaderMap, LOCATION};
use reqwest::{Method, Request, StatusCode, Url};

/// The URL to which a response for `url` redirects; `None` if the response is not a redirect.
pub(super) fn target(
    url: &Url,
    status: StatusCode,
    headers: &HeaderMap,
) -> Option<io::Result<Url>> {
    if !matches!(status.as_u16(), 301 | 302 | 303 | 307 | 308) {
        return None;
    }
    let location = headers.get(LOCATION)?;
    let target = url.join(&String::from_utf8_lossy(location.as_bytes())).ok();
    let target = target.filter(|target| matches!(target.scheme(), "http" | "https"));
    Some(target.ok_or_else(|| io::Error::other("redirected to an invalid URL")))
}

/// The request for `target`. Credentials, headers and the body stay within the origin.
pub(super) fn follow(
    mut request: Request,
    status: StatusCode,
    mut target: Url,
) -> io::Result<Request> {
    if request.url().scheme() == "https" && target.scheme() == "http" {
        let message = "redirected from HTTPS to HTTP, which is not followed";
        return Err(io::Error::other(message));
    }
    // These fail only for a URL without a host.
    let _ = (target.set_username(""), target.set_password(None));
    if target.origin() == request.url().origin() {
        let _ = target.set_username(request.url().username());
        let _ = target.set_password(request.url().password());
        *request.url_mut() = target;
    } else {
        request = Request::new(request.method().clone(), target);
    }
    if becomes_get(status, request.method()) {
        *request.method_mut() = Method::GET;
        *request.body_mut() = None;
        request.headers_mut().remove(CONTENT_TYPE);
    }
    Ok(request)
}

/// Whether a response from `origin` to a request for `url` comes from another server. An upgrade to
/// HTTPS stays with the server.
pub(super) fn has_left(url: &Url, origin: &str) -> bool {
    let mut upgraded = url.clone();
    // This fails only for a URL that is neither `http` nor `https`.
    let _ = upgraded.set_scheme("https");
    origin != shown(url) && origin != shown(&upgraded)
}

/// Formats the origin of `url`. The path is left out too, because many hosted APIs have their key
/// there.
pub(super) fn shown(url: &Url) -> String {
    url.origin().ascii_serialization()
}

/// Whether the next request is a `GET`, as in browsers (RFC 9110 section 15.4).
fn becomes_get(status: StatusCode, method: &Method) -> bool {
    match status.as_u16() {
        303 => method != Method::HEAD,
        301 | 302 => method == Method::POST,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Describes the request that follows a response, or the error.
    fn next(method: &str, url: &str, status: u16, location: &str) -> Option<String> {
        let mut request = Request::new(method.parse().unwrap(), url.parse().unwrap());
        request.headers_mut().insert("x-key", 1.into());
        *request.body_mut() = Some("x".into());
        let headers = HeaderMap::from_iter([(LOCATION, location.parse().unwrap())]);
        let status = StatusCode::from_u16(status).unwrap();
        let target = target(request.url(), status, &headers)?;
        Some(
            match target.and_then(|target| follow(request, status, target)) {
                Ok(next) => {
                    let key = next.headers().get("x-key").map_or("", |_| " key");
                    let body = next.body().map_or("", |_| " body");
                    format!("{} {}{key}{body}", next.method(), next.url())
                }
                Err(error) => error.to_string(),
            },
        )
    }

    #[test]
    fn other_responses_are_final() {
        for status in [200, 300, 304] {
            assert_eq!(next("GET", "http://a/", status, "/x"), None);
        }
        let url = "http://a/".parse().unwrap();
        assert!(target(&url, StatusCode::FOUND, &HeaderMap::new()).is_none());
    }

    #[test]
    fn only_an_upgrade_to_https_stays_with_the_server() {
        for (url, origin, expected) in [
            ("http://u:p@a/x", "http://a", false),
            ("http://a/x", "https://a", false),
            ("http://a:8080/x", "https://a:8080", false),
            ("http://a/x", "https://a:8443", true),
            ("https://a/x", "http://a", true),
            ("https://a/x", "https://login.a", true),
        ] {
            let found = has_left(&url.parse().unwrap(), origin);
            assert_eq!(found, expected, "{url} to {origin}");
        }
    }

    #[test]
    fn methods_change_as_in_browsers() {
        for (method, status, expected) in [
            ("GET", 301, "GET http://a/x key body"),
            ("HEAD", 303, "HEAD http://a/x key body"),
            ("PUT", 303, "GET http://a/x key"),
            ("POST", 302, "GET http://a/x key"),
            ("PUT", 302, "PUT http://a/x key body"),
            ("POST", 307, "POST http://a/x key body"),
        ] {
            assert_eq!(next(method, "http://a/", status, "/x").unwrap(), expected);
        }
    }

    #[test]
    fn secrets_stay_within_the_origin() {
        let downgrade = "redirected from HTTPS to HTTP, which is not followed";
        let invalid = "redirected to an invalid URL";
        for (location, expected) in [
            ("/x", "PUT https://u:p%40@a/x key body"),
            ("https://v:w@A:443/x", "PUT https://u:p%40@a/x key body"),
            ("//b/x", "PUT https://b/x"),
            ("//v:w@b/x", "PUT https://b/x"),
            ("//a:1/x", "PUT https://a:1/x"),
            ("http://a/", downgrade),
            ("gopher://a/", invalid),
            ("//[", invalid),
        ] {
            let next = next("PUT", "https://u:p%40@a/?q", 308, location);
            assert_eq!(next.unwrap(), expected);
        }
        let upgrade = next("GET", "http://u:p@a/", 301, "https://a/");
        assert_eq!(upgrade.unwrap(), "GET https://a/");
    }
}
