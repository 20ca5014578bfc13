//! The HTTP check.

use std::time::Instant;
use std::{fmt, io};

use async_trait::async_trait;
use health_connection::{Validation, require};
use health_core::integration::login;
use health_core::integration::text::{BYTE_ORDER_MARK, trim};
use health_core::{BoxError, Check, CheckContext, CheckExt, Outcome, Registration};
use reqwest::header::{self, HeaderName, HeaderValue};
use reqwest::{Method, Request, Url};

use super::client::{self, BufferedResponse, Client};
use super::expectation::Expectation;
use super::redirect;
use super::redirect::shown;
use crate::clock;
use crate::endpoint::is_name;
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

/// Checks that a URL responds as expected. Use it for an HTTP API that the service depends on.
///
/// By default, the check is healthy if the status code is 200 to 299, with two exceptions:
///
/// - The body is a JSON object whose top-level `status` is `down`, `out_of_service`, `fail`,
///   `error`, `red` (Elasticsearch) or `unhealthy`, in upper or lower case.
/// - The [service's client](Self::with_client) was redirected to another origin, such as that of a
///   login page. An upgrade to HTTPS on the same host is accepted, unless it names another port.
///
/// The check is unhealthy in these two cases, and for any other status code. If you specify the
/// expected [status](Self::expect_statuses), a [header](Self::header_contains) or the
/// [body](Self::body_contains), the two exceptions no longer apply. With [`Tls::not_verified`] the
/// check is at best degraded.
///
/// # The request
///
/// The default client speaks HTTP/1.1 and uses no proxy. It resolves the host name and opens a new
/// connection for each run, so the check fails during a DNS outage even if the service's open
/// connections still work. To use the service's client and its connection pool instead, see
/// [`with_client`](Self::with_client).
///
/// - A request of the default client needs one file descriptor. All such requests share a thread
///   outside the service's runtime. If a server blocks that thread with a flood of interim (1xx)
///   responses, the requests in flight wait for it, and later ones get a new thread.
/// - The default client follows no redirects; see [`max_redirects`](Self::max_redirects).
/// - The server's certificate needs a subject alternative name. For a client certificate, see
///   [`Tls::client_certificate`].
/// - The check reads up to 64 KiB of the response body, and decompresses it if it is gzip.
/// - Credentials in the URL are sent as Basic authorization.
/// - Messages and the log show only the origin of a URL, because its path or query may contain a
///   key. So give the check a name that says what it requests.
///
/// The check is registered as `http`, and runs every 5 s with a total timeout of 5 s. Its details
/// are `status_code`, `latency_ms`, `remote_address`, `tls` (`verified`, `not verified`,
/// `as configured`, `none`), `body_bytes`, and `body_truncated` and `redirects` if they apply.
///
/// # Examples
///
/// ```
/// use health_checks::http::HttpCheck;
/// use health_core::CheckExt;
///
/// let registration = HttpCheck::new("https://api.example.com/ping")
///     .expect_status(200)
///     .body_contains("pong")
///     .named("api");
/// ```
#[must_use = "a check does nothing until it is registered"]
pub struct HttpCheck(Result<Exchange, String>);

/// A valid request, its client, and the expected response.
struct Exchange {
    request: Request,
    expectation: Expectation,
    max_body_bytes: usize,
    client: HttpClient,
}

enum HttpClient {
    Dedicated(Client),
    /// The service's client.
    Lent(reqwest::Client),
}

impl HttpCheck {
    /// Creates a check that sends a `GET` request to `url`.
    ///
    /// Registration fails unless `url` is a valid `http` or `https` URL. `https` needs the `ring`
    /// or `aws-lc-rs` feature.
    ///
    /// Percent-encode special characters in a password. Registration fails if an `@` after the host
    /// could be the end of an unencoded password, as in `https://user:a@b/c@host`. Write such an
    /// `@` as `%40`.
    pub fn new(url: &str) -> Self {
        Self(Exchange::new(url, HttpClient::Dedicated(Client::default()))).update(|exchange| {
            let has_tls = cfg!(any(feature = "aws-lc-rs", feature = "ring"));
            require(has_tls || !exchange.is_https(), missing_provider().problem)
        })
    }

    /// Creates a check that sends a `GET` request to `url` with the service's reqwest client. Use
    /// it if the request needs the service's proxy or credentials. Registration fails unless `url`
    /// is a valid `http` or `https` URL.
    ///
    /// The client keeps its settings: proxy, certificates, default headers, redirects, name
    /// resolver, connection pool and HTTP/2. The check's timeout and its limit on the body apply as
    /// well. If the client follows redirects, it also sends custom headers and the body to other
    /// origins.
    ///
    /// # Examples
    ///
    /// ```
    /// use health_checks::http::HttpCheck;
    /// use health_core::{BoxError, CheckExt, Health};
    ///
    /// fn watch_api(health: &Health, client: &reqwest::Client) -> Result<(), BoxError> {
    ///     let check = HttpCheck::with_client(client.clone(), "https://api.example.com/health");
    ///     health.register(check.named("api"))?;
    ///     Ok(())
    /// }
    /// ```
    pub fn with_client(client: reqwest::Client, url: &str) -> Self {
        Self(Exchange::new(url, HttpClient::Lent(client)))
    }

    /// Sets the request method. The default is `GET`; use `HEAD` to spare the server a large body.
    ///
    /// Registration fails if the method is malformed or `CONNECT`.
    pub fn method(self, method: &str) -> Self {
        self.update(|exchange| {
            let method = method
                .parse()
                .ok()
                .filter(|method| *method != Method::CONNECT);
            *exchange.request.method_mut() = method.ok_or("the method is malformed or CONNECT")?;
            Ok(())
        })
    }

    /// Sets a request header, such as an API key. It replaces an earlier header of that name. Its
    /// value appears in no message or log.
    ///
    /// Registration fails if the header is malformed, or if the client must set it itself, like
    /// `Content-Length` or `Transfer-Encoding`.
    pub fn header(self, name: &str, value: &str) -> Self {
        self.update(|exchange| {
            let name = header_name(name)?;
            require(
                !FRAMING.contains(&name),
                format!("the client sets the header `{name}` itself"),
            )?;
            let value = value.trim_start_matches(BYTE_ORDER_MARK);
            let mut value = HeaderValue::from_bytes(value.as_bytes())
                .map_err(|_| format!("the header `{name}` has a control character"))?;
            value.set_sensitive(true);
            exchange.request.headers_mut().insert(name, value);
            Ok(())
        })
    }

    /// Sets the request body, for a [`method`](Self::method) such as `POST`. The body appears in no
    /// message or log.
    pub fn body(self, body: impl Into<String>) -> Self {
        self.update(|exchange| {
            *exchange.request.body_mut() = Some(body.into().into());
            Ok(())
        })
    }

    /// Sets the one status code that is healthy. By default, 200 to 299 are.
    pub fn expect_status(self, status: u16) -> Self {
        self.expect_statuses([status])
    }

    /// Sets the status codes that are healthy. By default, 200 to 299 are. Add 401, for example, to
    /// check an API without credentials.
    ///
    /// # Examples
    ///
    /// ```
    /// # use health_checks::http::HttpCheck;
    /// let check = HttpCheck::new("http://localhost/").expect_statuses([200, 401]);
    /// let check = HttpCheck::new("http://localhost/").expect_statuses(200..=399);
    /// ```
    pub fn expect_statuses(self, statuses: impl IntoIterator<Item = u16>) -> Self {
        self.update(|exchange| {
            exchange.expectation.statuses = Some(statuses.into_iter().collect());
            Ok(())
        })
    }

    /// Requires a response header whose value contains `part`. With an empty `part`, the header
    /// only has to be present.
    ///
    /// Registration fails if `name` is malformed.
    pub fn header_contains(self, name: &str, part: &str) -> Self {
        self.update(|exchange| {
            let header = (header_name(name)?, part.to_owned());
            exchange.expectation.headers.push(header);
            Ok(())
        })
    }

    /// Requires `text` in the part of the response body that is [read](Self::max_body_bytes). Use
    /// it for a server that responds with 200 even if it is unhealthy, and says so in a format that
    /// the check does not [recognize](Self). Each call adds a requirement.
    ///
    /// The text may occur anywhere, so `"status":"ok"` also matches a healthy part nested in a
    /// failed report. To test a JSON field other than the top-level `status`, write a
    /// [custom check](health_core::check_fn) that parses the body.
    pub fn body_contains(self, text: impl Into<Vec<u8>>) -> Self {
        self.update(|exchange| {
            exchange.expectation.body.push(text.into());
            Ok(())
        })
    }

    /// Sets how many bytes of the response body are read. The default is 64 KiB. With 0 the check
    /// does not wait for the body, which suits an endless stream. For a gzip body, the limit
    /// applies both before and after decompression.
    ///
    /// Registration fails above 64 MiB.
    pub fn max_body_bytes(self, bytes: usize) -> Self {
        self.update(|exchange| {
            exchange.max_body_bytes = bytes;
            require(
                bytes <= MAX_BODY_BYTES,
                format!("max_body_bytes is {bytes}; expected at most {MAX_BODY_BYTES}"),
            )
        })
    }

    /// Sets how many redirects the check follows. By default a redirect is the final response. A
    /// redirect from HTTPS to HTTP fails, and credentials, headers and the body are not sent to
    /// another origin.
    ///
    /// Registration fails if `max` is above 20. It also fails if the check uses the service's
    /// client, which has its own redirect policy.
    pub fn max_redirects(self, max: u8) -> Self {
        self.update(|exchange| {
            exchange.dedicated_client("max_redirects")?.max_redirects = max;
            require(
                max <= MAX_REDIRECTS,
                format!("max_redirects is {max}; expected at most {MAX_REDIRECTS}"),
            )
        })
    }

    /// Sets the TLS settings, for a server with a private authority or one that requires a client
    /// certificate.
    ///
    /// Registration fails if the URL is not `https`. It also fails if the check uses the service's
    /// client, which has its own TLS settings.
    pub fn tls(self, tls: Tls) -> Self {
        self.update(|exchange| {
            exchange.dedicated_client("tls")?.tls = tls;
            require(
                exchange.is_https(),
                "TLS is configured, but the URL is not `https`",
            )
        })
    }

    /// Applies an option, and keeps the first problem.
    fn update(self, apply: impl FnOnce(&mut Exchange) -> Validation) -> Self {
        Self(
            self.0
                .and_then(|mut exchange| apply(&mut exchange).map(|()| exchange)),
        )
    }
}

impl Exchange {
    fn new(url: &str, client: HttpClient) -> Result<Self, String> {
        let url = trim(url);
        let is_ambiguous = login::is_ambiguous(url);
        // As in `http://$HOST/health` with an empty variable. The parser would take `health` as the
        // host.
        let has_host = url.split('/').nth(2).is_some_and(|host| !host.is_empty());
        // The errors omit the URL, which may contain a password.
        let url = Url::parse(url).map_err(|error| format!("invalid URL: {error}"))?;
        require(
            matches!(url.scheme(), "http" | "https"),
            "the URL is neither `http` nor `https`",
        )?;
        require(
            has_host && url.domain().is_none_or(is_name) && url.port() != Some(0),
            "the URL has no valid host and port",
        )?;
        require(!is_ambiguous, login::AMBIGUOUS)?;
        Ok(Self {
            request: Request::new(Method::GET, url),
            expectation: Expectation::default(),
            max_body_bytes: DEFAULT_BODY_BYTES,
            client,
        })
    }

    fn is_https(&self) -> bool {
        self.request.url().scheme() == "https"
    }

    fn dedicated_client(&mut self, option: &str) -> Result<&mut Client, String> {
        match &mut self.client {
            HttpClient::Dedicated(client) => Ok(client),
            HttpClient::Lent(_) => Err(format!(
                "`{option}` does not apply to the service's client; set it when building the client"
            )),
        }
    }

    fn subject(&self) -> String {
        format!("{} {}", self.request.method(), shown(self.request.url()))
    }

    async fn fetch(&self, deadline: Instant) -> io::Result<BufferedResponse> {
        match &self.client {
            HttpClient::Dedicated(client) => {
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
        let mut message = format!("{} returned {}", self.subject(), response.status.as_u16());
        if response.url != shown(self.request.url()) {
            message = format!("{message} at {}", response.url);
        }
        let (tls, is_verified) = match &self.client {
            _ if !response.url.starts_with("https:") => ("none", true),
            HttpClient::Dedicated(client) => (client.tls.detail(), client.tls.is_verified()),
            HttpClient::Lent(_) => ("as configured", true),
        };
        // The default client follows a redirect only if the user has asked for that.
        let is_diverted = matches!(self.client, HttpClient::Lent(_))
            && redirect::has_left(self.request.url(), &response.url);

        self.expectation
            .outcome(&message, response, is_diverted, is_verified)
            .detail("tls", tls)
            .detail_if_known(
                "remote_address",
                response.remote.map(|address| address.to_string()),
            )
            .detail_if_known(
                "redirects",
                Some(response.redirects).filter(|&count| count > 0),
            )
    }
}

/// The error omits `name`, which may be a value by mistake.
fn header_name(name: &str) -> Result<HeaderName, String> {
    name.parse().map_err(|_| "invalid header name".into())
}

#[async_trait]
impl Check for HttpCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let exchange = match &self.0 {
            Ok(exchange) => exchange,
            Err(problem) => return Outcome::unhealthy(problem.clone()),
        };
        let begin = clock::now();
        match exchange.fetch(deadline(cx)).await {
            Ok(response) => exchange
                .outcome(&response)
                .detail("latency_ms", clock::since_ms(begin)),
            Err(error) => failed(&format!("{} failed", exchange.subject()), &error),
        }
    }

    fn validate(&self) -> Result<(), BoxError> {
        self.0.as_ref().map_err(String::as_str)?;
        Ok(())
    }
}

impl From<HttpCheck> for Registration {
    fn from(check: HttpCheck) -> Self {
        Registration::new(NAME, check).description("a URL that must respond as expected")
    }
}

/// Omits the path, the query, the headers and the bodies, which may contain secrets.
impl fmt::Debug for HttpCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = self
            .0
            .as_ref()
            .map_or_else(String::clone, Exchange::subject);
        f.debug_tuple("HttpCheck").field(&subject).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validation::problem;

    #[test]
    fn errors_of_invalid_options_show_no_secrets() {
        let check = || HttpCheck::new("http://localhost/");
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
            check().max_redirects(21),
            check().tls(Tls::not_verified()),
        ] {
            let error = problem(refused).unwrap();
            assert!(
                error.contains("`http`") && !error.contains("hunter2"),
                "{error}"
            );
        }
    }

    #[test]
    fn debug_output_has_no_secrets() {
        let check = HttpCheck::new("https://user:hunter2@host/hunter2?token=hunter2")
            .header("x-key", "hunter2")
            .body("hunter2")
            .body_contains("hunter2");
        assert_eq!(format!("{check:?}"), "HttpCheck(\"GET https://host\")");
        let registration = Registration::from(check);
        assert!(!format!("{registration:?}").contains("hunter2"));
    }
}
