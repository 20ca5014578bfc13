//! The HTTP check.

use std::time::Instant;
use std::{fmt, io};

use async_trait::async_trait;
use health_core::{Check, CheckContext, CheckExt, Outcome, Registration};
use reqwest::header::{self, HeaderName, HeaderValue};
use reqwest::{Method, Request, Url};

use super::client::{self, BufferedResponse, Client, shown};
use super::expectation::Expectation;
use crate::clock;
use crate::endpoint::is_name;
use crate::invalid::InvalidCheck;
use crate::net::connect::{deadline, failed};
use crate::tls::{Tls, missing_provider};

const NAME: &str = "http";
/// The headers that the client sets itself.
const FRAMING: [HeaderName; 6] = [
    header::CONNECTION,
    header::CONTENT_LENGTH,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];
const MAX_REDIRECTS: u8 = 20;
const DEFAULT_BODY_BYTES: usize = 64 << 10;
/// Limits `max_body_bytes`, so that a mistake does not fill the memory.
const MAX_BODY_BYTES: usize = 64 << 20;

/// Sends an HTTP request, and judges the response.
///
/// Healthy if the response has an expected status (200 to 299 by default), header and body,
/// otherwise unhealthy. If its certificate was not verified ([`Tls::not_verified`]), it is at best
/// degraded.
///
/// - **The default client** speaks HTTP/1.1, opens a new connection for each run, and uses no proxy.
///   [`with_client`](Self::with_client) uses the service's client instead.
/// - **Redirects** are not followed by the default client; see [`redirects`](Self::redirects).
/// - **Certificates** of servers need a subject alternative name. For a client certificate, see
///   [`Tls::client_certificate_pem`].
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
    request: Request,
    expectation: Expectation,
    max_body_bytes: usize,
    client: HttpClient,
}

enum HttpClient {
    Own(Client),
    /// The service's client.
    Lent(reqwest::Client),
}

impl HttpCheck {
    /// Sends a `GET` request to `url`, `http` or `https`.
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed, or has another scheme. `https` needs the feature `ring` or `aws-lc-rs`.
    pub fn new(url: &str) -> Result<Self, InvalidCheck> {
        let check = Self::parse(url, HttpClient::Own(Client::default()))?;
        let has_tls = cfg!(any(feature = "aws-lc-rs", feature = "ring"));
        if check.request.url().scheme() == "https" && !has_tls {
            return Err(missing_provider());
        }
        Ok(check)
    }

    fn parse(url: &str, client: HttpClient) -> Result<Self, InvalidCheck> {
        // As in `http://$HOST/health` with an empty variable. The parser would take `health` as the host.
        let has_host = url.split('/').nth(2).is_some_and(|host| !host.is_empty());
        // The errors omit the URL, which may contain a password.
        let url = Url::parse(url).map_err(|error| invalid(format!("invalid URL: {error}")))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(invalid("the URL is neither `http` nor `https`"));
        }
        if !has_host || !url.domain().is_none_or(is_name) || url.port() == Some(0) {
            return Err(invalid("the URL has no valid host and port"));
        }
        Ok(Self {
            request: Request::new(Method::GET, url),
            expectation: Expectation::default(),
            max_body_bytes: DEFAULT_BODY_BYTES,
            client,
        })
    }

    /// Sends a `GET` request to `url` with the service's client, from reqwest 0.13.
    ///
    /// The client keeps its settings: proxy, certificates, default headers, redirects, name resolver,
    /// connection pool and HTTP/2. The check's timeout and its limit on the body apply as well.
    /// If the client follows redirects, it also sends custom headers and the body to other origins.
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed, or has another scheme than `http` or `https`.
    ///
    /// # Examples
    ///
    /// ```
    /// use health_checks::http::HttpCheck;
    /// use health_core::{BoxError, CheckExt, Health};
    ///
    /// fn watch_api(health: &Health, client: &reqwest::Client) -> Result<(), BoxError> {
    ///     let check = HttpCheck::with_client(client.clone(), "https://api.example.com/health")?;
    ///     health.register(check.named("api"))?;
    ///     Ok(())
    /// }
    /// ```
    pub fn with_client(client: reqwest::Client, url: &str) -> Result<Self, InvalidCheck> {
        Self::parse(url, HttpClient::Lent(client))
    }

    /// Sets the method; `GET` by default. `CONNECT` is not allowed.
    ///
    /// # Errors
    ///
    /// Fails if the method is malformed or not allowed.
    pub fn method(mut self, method: &str) -> Result<Self, InvalidCheck> {
        let method = method.parse().ok().filter(|it| *it != Method::CONNECT);
        *self.request.method_mut() =
            method.ok_or_else(|| invalid("the method is invalid or CONNECT"))?;
        Ok(self)
    }

    /// Sends a header, instead of an earlier one of that name. Its value is shown nowhere. The
    /// headers that frame the message cannot be set.
    ///
    /// # Errors
    ///
    /// Fails if the header is malformed or not allowed.
    pub fn header(mut self, name: &str, value: &str) -> Result<Self, InvalidCheck> {
        let name = header_name(name)?;
        if FRAMING.contains(&name) {
            return Err(invalid(format!(
                "the client sets the header `{name}` itself"
            )));
        }
        let mut value = HeaderValue::from_bytes(value.as_bytes())
            .map_err(|_| invalid(format!("the header `{name}` has a control character")))?;
        value.set_sensitive(true);
        self.request.headers_mut().insert(name, value);
        Ok(self)
    }

    /// Sends a body with the request. It is shown nowhere.
    pub fn body(mut self, body: impl Into<String>) -> Self {
        *self.request.body_mut() = Some(body.into().into());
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
        let header = (header_name(name)?, part.to_owned());
        self.expectation.headers.push(header);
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
            return Err(invalid(problem));
        }
        self.max_body_bytes = bytes;
        Ok(self)
    }

    /// Follows up to `max` redirects, instead of none; at most 20. A redirect from HTTPS to HTTP
    /// fails. Credentials, headers and the body are not sent to another origin.
    ///
    /// # Errors
    ///
    /// Fails above that maximum, or with the service's client, which has its own policy.
    pub fn redirects(mut self, max: u8) -> Result<Self, InvalidCheck> {
        if max > MAX_REDIRECTS {
            let problem = format!("cannot follow {max} redirects; give at most {MAX_REDIRECTS}");
            return Err(invalid(problem));
        }
        self.own_client("redirects")?.max_redirects = max;
        Ok(self)
    }

    /// Trusts the certificates that `tls` trusts, instead of those of the system.
    ///
    /// # Errors
    ///
    /// Fails if the URL is not `https`, or with the service's client, which has its own settings.
    pub fn tls(mut self, tls: Tls) -> Result<Self, InvalidCheck> {
        if self.request.url().scheme() != "https" {
            return Err(invalid("TLS is configured, but the URL is not `https`"));
        }
        self.own_client("tls")?.tls = tls;
        Ok(self)
    }

    fn own_client(&mut self, option: &str) -> Result<&mut Client, InvalidCheck> {
        match &mut self.client {
            HttpClient::Own(client) => Ok(client),
            HttpClient::Lent(_) => Err(invalid(format!(
                "`{option}` does not apply to the service's client; set it when building the client"
            ))),
        }
    }

    fn subject(&self) -> String {
        format!("{} {}", self.request.method(), shown(self.request.url()))
    }

    async fn fetch(&self, deadline: Instant) -> io::Result<BufferedResponse> {
        match &self.client {
            HttpClient::Own(client) => {
                let request = self.request.try_clone();
                let request = request.ok_or_else(|| io::Error::other("the body is a stream"))?;
                client
                    .fetch(request, |builder| builder, self.max_body_bytes, deadline)
                    .await
            }
            HttpClient::Lent(client) => {
                let response = client::send(client, &self.request, deadline).await?;
                client::read(response, self.max_body_bytes, deadline).await
            }
        }
    }

    fn outcome(&self, response: &BufferedResponse) -> Outcome {
        let mut message = format!("{} answers {}", self.subject(), response.status.as_u16());
        if response.url != shown(self.request.url()) {
            message = format!("{message} at {}", response.url);
        }
        let (tls, is_verified) = match &self.client {
            _ if !response.url.starts_with("https:") => ("none", true),
            HttpClient::Own(client) => (client.tls.detail(), client.tls.is_verified()),
            HttpClient::Lent(_) => ("as configured", true),
        };
        self.expectation
            .outcome(&message, response, is_verified)
            .detail("tls", tls)
            .detail_if_known("remote_address", response.remote.map(|it| it.to_string()))
            .detail_if_known("redirects", Some(response.redirects).filter(|&it| it > 0))
    }
}

fn invalid(problem: impl Into<String>) -> InvalidCheck {
    InvalidCheck::new(NAME, problem)
}

/// The error omits `name`, which may be a value by mistake.
fn header_name(name: &str) -> Result<HeaderName, InvalidCheck> {
    name.parse().map_err(|_| invalid("invalid header name"))
}

#[async_trait]
impl Check for HttpCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let begin = clock::instant();
        match self.fetch(deadline(cx)).await {
            Ok(response) => self
                .outcome(&response)
                .detail("latency_ms", clock::since_ms(begin)),
            Err(error) => failed(&self.subject(), &error),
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
            HttpCheck::new(""),
            HttpCheck::new("http:///health"),
            HttpCheck::new("user:hunter2@host"),
            HttpCheck::new("ftp://user:hunter2@host/"),
            HttpCheck::new("http://user:hunter2@/"),
            HttpCheck::new("http://user:hunter2/@host/"),
            HttpCheck::new("http://host:0/?hunter2"),
            HttpCheck::new("http://host:80800/?hunter2"),
            HttpCheck::new("http://{host}/?hunter2"),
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
