//! The HTTP check.

use std::fmt;

use async_trait::async_trait;
use health_core::{Check, CheckContext, CheckExt, Outcome, Registration};

use super::exchange::Client;
use super::expectation::Expectation;
use super::request::{NAME, RequestTemplate};
use super::tls::Tls;
use super::url::Url;
use crate::clock;
use crate::invalid::InvalidCheck;
use crate::net::connect::deadline;

const MAX_REDIRECTS: u8 = 20;
/// Limits `max_body_bytes`, so that a mistake does not fill the memory.
const MAX_BODY_BYTES: usize = 64 << 20;

/// Sends an HTTP/1.1 request, and judges the response.
///
/// Healthy if the response has an expected status (200 to 299 by default), header and body,
/// otherwise unhealthy. If its certificate was not verified ([`Tls::not_verified`]), it is at best
/// degraded.
///
/// - **Connections**: each run opens a new one.
/// - **Responses** must be HTTP/1.0 or HTTP/1.1. Malformed headers are ignored, and the server may
///   respond before it reads the request.
/// - **Server certificates** need a subject alternative name.
/// - **Client certificates**: see [`Tls::client_certificate_pem`].
/// - **Redirects** are not followed by default. If they are, it is never from HTTPS to HTTP, and
///   credentials and headers are not sent to another origin.
/// - **Link-local addresses** and those of cloud metadata services are refused, also behind a name
///   or a redirect; see [`allow_link_local`](Self::allow_link_local).
/// - **Bodies** are read up to 64 KiB.
/// - **Credentials** in the URL are sent as Basic authorization. They and the query are shown
///   nowhere. The path is shown, so put secrets into a header.
///
/// Registered as `http`, every 5 s, with a total timeout of 5 s. Its details are `status_code`, `latency_ms`,
/// `remote_address`, `tls` (`verified`, `not verified`, `as configured`, `none`),
/// `body_bytes`, and `body_truncated` and `redirects` if they apply.
///
/// # Examples
///
/// ```
/// use health_checks::http::HttpCheck;
/// use health_core::CheckExt;
///
/// let registration = HttpCheck::new("https://api.example.com/health")?
///     .expect_status(200)
///     .body_contains("\"status\":\"ok\"")
///     .named("api");
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
#[must_use = "a check does nothing until it is registered"]
pub struct HttpCheck {
    url: Url,
    request: RequestTemplate,
    expectation: Expectation,
    client: Client,
}

impl HttpCheck {
    /// Sends a `GET` request to `url`, `http` or `https`.
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed, or has another scheme.
    pub fn new(url: &str) -> Result<Self, InvalidCheck> {
        let (url, credentials) =
            Url::parse(url).map_err(|error| InvalidCheck::new(NAME, error.to_string()))?;
        let mut request = RequestTemplate::default();
        request.authorize(credentials);
        Ok(Self {
            url,
            request,
            expectation: Expectation::default(),
            client: Client::default(),
        })
    }

    /// Sets the method; `GET` by default. `CONNECT` is not allowed.
    ///
    /// # Errors
    ///
    /// Fails if the method is malformed or not allowed.
    pub fn method(mut self, method: &str) -> Result<Self, InvalidCheck> {
        self.request.set_method(method)?;
        Ok(self)
    }

    /// Sends a header, instead of an earlier one of that name. Its value is shown nowhere. The
    /// headers that frame the message cannot be set.
    ///
    /// # Errors
    ///
    /// Fails if the header is malformed or not allowed.
    pub fn header(mut self, name: &str, value: &str) -> Result<Self, InvalidCheck> {
        self.request.set_header(name, value)?;
        Ok(self)
    }

    /// Sends a body with the request. It is shown nowhere.
    pub fn body(mut self, body: impl Into<String>) -> Self {
        self.request.body = body.into();
        self
    }

    /// Expects this status, instead of 200 to 299.
    pub fn expect_status(self, status: u16) -> Self {
        self.expect_statuses([status])
    }

    /// Expects one of these statuses, instead of 200 to 299.
    ///
    /// # Examples
    ///
    /// ```
    /// # use health_checks::http::HttpCheck;
    /// let check = HttpCheck::new("http://localhost/")?.expect_statuses([200, 401]);
    /// let check = HttpCheck::new("http://localhost/")?.expect_statuses(200..=399);
    /// # Ok::<(), health_checks::InvalidCheck>(())
    /// ```
    pub fn expect_statuses(mut self, statuses: impl IntoIterator<Item = u16>) -> Self {
        self.expectation.statuses = statuses.into_iter().collect();
        self
    }

    /// Expects a header whose value contains `part`, which may be empty.
    ///
    /// # Errors
    ///
    /// Fails if the name is malformed.
    pub fn header_contains(mut self, name: &str, part: &str) -> Result<Self, InvalidCheck> {
        self.expectation.expect_header(name, part)?;
        Ok(self)
    }

    /// Expects `text` in the part of the body that is read. Each call adds a text.
    pub fn body_contains(mut self, text: impl Into<Vec<u8>>) -> Self {
        self.expectation.body.push(text.into());
        self
    }

    /// Reads at most `bytes` of the body, instead of 65,536; at most 64 MiB. With 0, the check does
    /// not wait for the end of the response, such as an endless stream.
    ///
    /// # Errors
    ///
    /// Fails above that maximum.
    pub fn max_body_bytes(mut self, bytes: usize) -> Result<Self, InvalidCheck> {
        if bytes > MAX_BODY_BYTES {
            let problem =
                format!("cannot read bodies of {bytes} bytes; give at most {MAX_BODY_BYTES}");
            return Err(InvalidCheck::new(NAME, problem));
        }
        self.client.max_body_bytes = bytes;
        Ok(self)
    }

    /// Follows up to `max` redirects, instead of none; at most 20.
    ///
    /// # Errors
    ///
    /// Fails above that maximum.
    pub fn redirects(mut self, max: u8) -> Result<Self, InvalidCheck> {
        if max > MAX_REDIRECTS {
            let problem = format!("cannot follow {max} redirects; give at most {MAX_REDIRECTS}");
            return Err(InvalidCheck::new(NAME, problem));
        }
        self.client.max_redirects = max;
        Ok(self)
    }

    /// Allows link-local addresses and cloud metadata services. Do not follow redirects of servers
    /// that you do not trust then: they could lead to the credentials of this machine.
    pub fn allow_link_local(mut self) -> Self {
        self.client.allow_link_local = true;
        self
    }

    /// Trusts the certificates that `tls` trusts, instead of those of the system.
    ///
    /// # Errors
    ///
    /// The URL is not `https`, so the request would be sent unencrypted.
    pub fn tls(mut self, tls: Tls) -> Result<Self, InvalidCheck> {
        if !self.url.is_secure() {
            let problem = "TLS is configured, but its URL is `http`; give an `https` URL";
            return Err(InvalidCheck::new(NAME, problem));
        }
        self.client.tls = tls;
        Ok(self)
    }

    fn subject(&self) -> String {
        format!("{} {}", self.request.method, self.url)
    }
}

#[async_trait]
impl Check for HttpCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let begin = clock::instant();
        match self
            .client
            .fetch(&self.url, &self.request, deadline(cx))
            .await
        {
            Ok(response) => self
                .expectation
                .outcome(&self.subject(), &response)
                .detail("latency_ms", clock::since_ms(begin)),
            Err(failure) => failure.outcome(&self.subject()),
        }
    }
}

impl From<HttpCheck> for Registration {
    fn from(check: HttpCheck) -> Self {
        Registration::new(NAME, check).description("a URL that must answer as expected")
    }
}

/// Omits the query, the headers and the bodies, which may contain secrets.
impl fmt::Debug for HttpCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("HttpCheck").field(&self.subject()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_invalid_options_show_no_secrets() {
        let check = || HttpCheck::new("http://localhost/").unwrap();
        for refused in [
            check().method("hunter2 "),
            check().method("CONNECT"),
            check().method(""),
            check().header("hunter2:", "x"),
            check().header("x-key", "hunter2\r\n"),
            check().header("Content-Length", "3"),
            check().header("transfer-encoding", "chunked"),
            check().header("connection", "x"),
            check().header_contains("a b", "hunter2"),
            check().max_body_bytes(usize::MAX),
            check().redirects(21),
            check().tls(Tls::not_verified()),
        ] {
            let error = refused.unwrap_err().to_string();
            assert!(
                error.starts_with("http: ") && !error.contains("hunter2"),
                "{error}"
            );
        }
    }

    #[test]
    fn debug_output_has_no_secrets() {
        let check = HttpCheck::new("https://user:hunter2@host/path?token=hunter2")
            .unwrap()
            .header("x-key", "hunter2")
            .unwrap()
            .body("hunter2")
            .body_contains("hunter2");
        assert_eq!(format!("{check:?}"), "HttpCheck(\"GET https://host/path\")");
        let registration = Registration::from(check);
        assert!(!format!("{registration:?}").contains("hunter2"));
    }
}
