//! The request of an HTTP check.

use http::header::{
    ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_LENGTH, HOST, TE, TRAILER, TRANSFER_ENCODING,
    UPGRADE, USER_AGENT,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method};

use super::url::Url;
use crate::invalid::InvalidCheck;

pub(super) const NAME: &str = "http";
const AGENT: &str = concat!("health-checks/", env!("CARGO_PKG_VERSION"));
/// Set by the check itself.
const FRAMING: [HeaderName; 6] = [
    CONNECTION,
    CONTENT_LENGTH,
    TE,
    TRAILER,
    TRANSFER_ENCODING,
    UPGRADE,
];

#[derive(Clone, Default)]
pub(super) struct RequestTemplate {
    pub(super) method: Method,
    pub(super) headers: HeaderMap,
    pub(super) body: String,
}

impl RequestTemplate {
    pub(super) fn set_method(&mut self, method: &str) -> Result<(), InvalidCheck> {
        let parsed = method
            .parse()
            .ok()
            .filter(|method| *method != Method::CONNECT);
        self.method = parsed.ok_or_else(|| {
            let problem = "its method is invalid or CONNECT; give one such as `HEAD`";
            InvalidCheck::new(NAME, problem)
        })?;
        Ok(())
    }

    pub(super) fn set_header(&mut self, name: &str, value: &str) -> Result<(), InvalidCheck> {
        let name = header_name(name)?;
        if FRAMING.contains(&name) {
            let problem = format!("the header `{name}` is set by the check itself; leave it out");
            return Err(InvalidCheck::new(NAME, problem));
        }
        let mut value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| {
            let problem = format!(
                "the value of the header `{name}` cannot be sent; leave out line breaks and other control characters"
            );
            InvalidCheck::new(NAME, problem)
        })?;
        value.set_sensitive(true);
        self.headers.insert(name, value);
        Ok(())
    }

    pub(super) fn authorize(&mut self, value: Option<HeaderValue>) {
        if let Some(value) = value {
            self.headers.insert(AUTHORIZATION, value);
        }
    }

    /// The request for another origin: without headers and body, which may be secret.
    pub(super) fn for_other_origin(&self) -> Self {
        Self {
            method: self.method.clone(),
            headers: HeaderMap::new(),
            body: String::new(),
        }
    }

    /// Converts the request into a `GET` without a body.
    pub(super) fn into_get(mut self) -> Self {
        self.method = Method::GET;
        self.body.clear();
        self.headers.remove(http::header::CONTENT_TYPE);
        self
    }

    /// The message to the server of `url`; `None` if its authority cannot be sent.
    pub(super) fn message(&self, url: &Url) -> Option<http::Request<String>> {
        let mut message = http::Request::new(self.body.clone());
        *message.method_mut() = self.method.clone();
        *message.uri_mut() = url.path().clone().into();
        let host = url.authority().parse().ok()?;
        let headers = message.headers_mut();
        headers.clone_from(&self.headers);
        headers.entry(HOST).or_insert(host);
        let agent = HeaderValue::from_static(AGENT);
        headers.entry(USER_AGENT).or_insert(agent);
        headers
            .entry(ACCEPT)
            .or_insert(HeaderValue::from_static("*/*"));
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
        Some(message)
    }
}

/// The error does not contain `name`, which may be a value by mistake.
pub(super) fn header_name(name: &str) -> Result<HeaderName, InvalidCheck> {
    name.parse().map_err(|_| {
        let problem = "a header's name cannot be sent; give letters, digits and hyphens";
        InvalidCheck::new(NAME, problem)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_and_body_are_not_sent_to_another_origin() {
        let (url, _) = Url::parse("https://a:8443/x?y=1").unwrap();
        let mut request = RequestTemplate {
            body: "{}".into(),
            method: Method::POST,
            ..RequestTemplate::default()
        };
        request.set_header("x-key", "1").unwrap();
        request
            .set_header("Content-Type", "application/json")
            .unwrap();
        let sent = request.message(&url).unwrap();
        assert_eq!(
            (sent.uri().to_string().as_str(), sent.method()),
            ("/x?y=1", &Method::POST)
        );
        for (name, value) in [("host", "a:8443"), ("connection", "close"), ("x-key", "1")] {
            assert_eq!(sent.headers()[name], value);
        }

        let got = request.clone().into_get().message(&url).unwrap();
        assert_eq!((got.method(), got.body().as_str()), (&Method::GET, ""));
        assert!(!got.headers().contains_key("content-type"));

        let elsewhere = request.for_other_origin().message(&url).unwrap();
        assert!(!elsewhere.headers().contains_key("x-key"));
        assert_eq!(elsewhere.body(), "");
    }

    #[test]
    fn the_header_host_can_be_set() {
        let (url, _) = Url::parse("http://10.0.0.1/").unwrap();
        let mut request = RequestTemplate::default();
        request.set_header("Host", "shop.example").unwrap();
        let sent = request.message(&url).unwrap();
        assert_eq!(sent.headers()["host"], "shop.example");
    }
}
