//! Decides whether and where a redirect is followed.

use http::{HeaderMap, Method, StatusCode, header::LOCATION};
use thiserror::Error;

use super::request::RequestTemplate;
use super::url::{Url, UrlError};

/// Each message is shown after the method and URL of the request.
#[derive(Debug, Error, PartialEq, Eq)]
pub(super) enum RedirectError {
    #[error("is redirected more than {0} times; remove the loop, or raise `redirects`")]
    TooMany(u8),
    #[error(
        "is redirected from HTTPS to HTTP, which is not followed; let the server stay with HTTPS"
    )]
    Downgrade,
    #[error("is redirected to an invalid URL; check the header `location`")]
    Location(#[source] UrlError),
}

/// The URL and the request to send next; `None` if the response is not a redirect.
pub(super) fn next(
    url: &Url,
    request: &RequestTemplate,
    status: StatusCode,
    headers: &HeaderMap,
) -> Result<Option<(Url, RequestTemplate)>, RedirectError> {
    let Some(location) = headers.get(LOCATION).filter(|_| is_redirect(status)) else {
        return Ok(None);
    };
    let target = url
        .redirected(location.as_bytes())
        .map_err(RedirectError::Location)?;
    if url.is_secure() && !target.is_secure() {
        return Err(RedirectError::Downgrade);
    }
    let request = if target.has_origin_of(url) {
        request.clone()
    } else {
        request.for_other_origin()
    };
    let request = if becomes_get(status, &request.method) {
        request.into_get()
    } else {
        request
    };
    Ok(Some((target, request)))
}

/// Whether the header `location` names another host than that of `url`.
pub(super) fn leaves_host(url: &Url, headers: &HeaderMap) -> bool {
    let target = headers
        .get(LOCATION)
        .and_then(|it| url.redirected(it.as_bytes()).ok());
    target.is_some_and(|it| {
        !it.endpoint()
            .host()
            .eq_ignore_ascii_case(url.endpoint().host())
    })
}

fn is_redirect(status: StatusCode) -> bool {
    matches!(status.as_u16(), 301 | 302 | 303 | 307 | 308)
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

    fn follow(
        url: &str,
        method: &str,
        status: u16,
        location: Option<&str>,
    ) -> Result<Option<(String, Method, bool)>, RedirectError> {
        let mut request = RequestTemplate::default();
        request.set_method(method).unwrap();
        request.set_header("x-key", "1").unwrap();
        let mut headers = HeaderMap::new();
        if let Some(location) = location {
            headers.insert(LOCATION, location.parse().unwrap());
        }
        let status = StatusCode::from_u16(status).unwrap();
        let next = next(&Url::parse(url).unwrap().0, &request, status, &headers)?;
        Ok(next.map(|(url, request)| {
            let sent = request.message(&url).unwrap();
            let has_key = sent.headers().contains_key("x-key");
            (url.to_string(), request.method, has_key)
        }))
    }

    #[test]
    fn only_valid_redirects_are_followed() {
        let leads = |url: &str, method, key| Ok(Some((url.to_owned(), method, key)));
        for (url, method, status, location, expected) in [
            ("http://a/", "GET", 200, Some("/x"), Ok(None)),
            ("http://a/", "GET", 300, Some("/x"), Ok(None)),
            ("http://a/", "GET", 304, Some("/x"), Ok(None)),
            ("http://a/", "GET", 302, None, Ok(None)),
            (
                "http://a/",
                "GET",
                301,
                Some("/x"),
                leads("http://a/x", Method::GET, true),
            ),
            (
                "http://a/",
                "HEAD",
                303,
                Some("/x"),
                leads("http://a/x", Method::HEAD, true),
            ),
            (
                "http://a/",
                "PUT",
                303,
                Some("/x"),
                leads("http://a/x", Method::GET, true),
            ),
            (
                "http://a/",
                "POST",
                302,
                Some("/x"),
                leads("http://a/x", Method::GET, true),
            ),
            (
                "http://a/",
                "PUT",
                302,
                Some("/x"),
                leads("http://a/x", Method::PUT, true),
            ),
            (
                "http://a/",
                "POST",
                307,
                Some("/x"),
                leads("http://a/x", Method::POST, true),
            ),
            (
                "http://a/",
                "POST",
                308,
                Some("//b/x"),
                leads("http://b/x", Method::POST, false),
            ),
            (
                "http://a/",
                "GET",
                301,
                Some("https://a/"),
                leads("https://a/", Method::GET, false),
            ),
            (
                "https://a/",
                "GET",
                301,
                Some("http://a/"),
                Err(RedirectError::Downgrade),
            ),
            (
                "https://a/",
                "GET",
                301,
                Some("gopher://a/"),
                Err(RedirectError::Location(UrlError::Scheme)),
            ),
            (
                "https://a/",
                "GET",
                301,
                Some("%"),
                Err(RedirectError::Location(UrlError::Unreadable)),
            ),
        ] {
            let result = follow(url, method, status, location);
            assert_eq!(result, expected, "{url} {method} {status} {location:?}");
        }
    }
}
