//! Sends requests with the operator's credentials, through the client of `HttpCheck`.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use health_checks::http::{Tls, integration};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::task::JoinSet;
use tokio::time::timeout_at;

use crate::clock;

pub(crate) type BoxError = Box<dyn Error + Send + Sync>;

const AGENT: &str = concat!("health/", env!("CARGO_PKG_VERSION"));
const MAX_HTTP2_BODY_BYTES: usize = 64 << 10;
/// Remedies that are written for users of `HttpCheck`, and their wording for this command.
const REMEDIES: [(&str, &str); 4] = [
    ("`Tls::with_roots_pem`", "--ca-file"),
    ("; give one by `Tls::client_certificate_pem`", ""),
    ("; check the log for the reason", ""),
    (", or raise `redirects`", ""),
];

/// The options of every command that sends requests.
#[derive(Default)]
pub(crate) struct ClientOptions {
    pub(crate) token_file: Option<PathBuf>,
    /// Each as `NAME: VALUE`.
    pub(crate) headers: Vec<String>,
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) insecure: bool,
    pub(crate) timeout: Option<Duration>,
}

impl ClientOptions {
    /// Reads the token and the CA file.
    pub(crate) fn build(&self, default_timeout: Duration) -> Result<Client, String> {
        Ok(Client {
            tls: self.tls()?,
            headers: self.header_map()?,
            timeout: self.timeout.unwrap_or(default_timeout),
        })
    }

    fn tls(&self) -> Result<Tls, String> {
        let has_secrets = self.token_file.is_some() || !self.headers.is_empty();
        match (&self.ca_file, self.insecure) {
            (Some(_), true) => Err("give either --ca-file or --insecure".into()),
            (Some(file), false) => Tls::with_roots_pem(read(file)?)
                .map_err(|error| format!("{}: {error}", file.display())),
            (None, false) if has_secrets => Ok(Tls::default()),
            // As the kubelet does: a service rarely has a certificate for `localhost` or its pod's address.
            (None, _) => Ok(Tls::not_verified()),
        }
    }

    fn header_map(&self) -> Result<HeaderMap, String> {
        let mut headers = HeaderMap::new();
        for header in &self.headers {
            // The message omits the header, which may be a secret.
            let (name, value) = parse_header(header).ok_or("write --header 'NAME: VALUE'")?;
            headers.append(name, value);
        }
        if let Some(file) = &self.token_file {
            let value = bearer(read(file)?.trim())
                .ok_or_else(|| format!("{} must contain one token", file.display()))?;
            if headers.insert(AUTHORIZATION, value).is_some() {
                return Err("give either --token-file or an Authorization header".into());
            }
        }
        headers
            .entry(USER_AGENT)
            .or_insert(HeaderValue::from_static(AGENT));
        Ok(headers)
    }
}

fn read(file: &Path) -> Result<String, String> {
    fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))
}

fn parse_header(text: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = text.split_once(':')?;
    Some((name.parse().ok()?, sensitive(value.trim())?))
}

fn bearer(token: &str) -> Option<HeaderValue> {
    sensitive(&format!("Bearer {token}")).filter(|_| !token.is_empty())
}

fn sensitive(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

pub(crate) struct BufferedResponse {
    pub(crate) status: StatusCode,
    /// With HTTP/2, also the trailers.
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

/// Sends each request on a new connection, with a timeout.
#[derive(Debug)]
pub(crate) struct Client {
    headers: HeaderMap,
    tls: Tls,
    timeout: Duration,
}

impl Client {
    pub(crate) async fn get(
        &self,
        url: &Uri,
        socket: Option<&Path>,
    ) -> Result<BufferedResponse, BoxError> {
        self.send(Method::GET, url, socket, String::new()).await
    }

    /// Sends a request with the body `json`, which may be empty. A `POST` follows no redirects.
    pub(crate) async fn send(
        &self,
        method: Method,
        url: &Uri,
        socket: Option<&Path>,
        json: String,
    ) -> Result<BufferedResponse, BoxError> {
        let mut request = Request::builder().method(method).uri(url);
        if !json.is_empty() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        let mut request = request.body(json)?;
        request.headers_mut().extend(self.headers.clone());
        let exchange = |deadline| integration::send(request, socket, &self.tls, deadline);
        let (head, body) = self.run(exchange).await?.into_parts();
        Ok(BufferedResponse {
            status: head.status,
            headers: head.headers,
            body,
        })
    }

    pub(crate) async fn send_http2(
        &self,
        mut request: Request<Full<Bytes>>,
    ) -> Result<BufferedResponse, BoxError> {
        let url = request.uri().clone();
        request.headers_mut().extend(self.headers.clone());
        // HTTP/2 sends the host as a part of the URL.
        if let Some(host) = request.headers_mut().remove(HOST) {
            let mut parts = url.clone().into_parts();
            parts.authority = Some(host.as_bytes().try_into()?);
            *request.uri_mut() = parts.try_into()?;
        }
        self.run(async |deadline| {
            let stream = TokioIo::new(integration::connect_http2(&url, &self.tls, deadline).await?);
            let (mut sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
            // Dropping the set aborts the connection task.
            let mut tasks = JoinSet::new();
            tasks.spawn(connection);
            let (mut head, body) = sender.send_request(request).await?.into_parts();
            let body = Limited::new(body, MAX_HTTP2_BODY_BYTES).collect().await?;
            head.headers
                .extend(body.trailers().cloned().unwrap_or_default());
            Ok(BufferedResponse {
                status: head.status,
                headers: head.headers,
                body: body.to_bytes().into(),
            })
        })
        .await
    }

    /// Runs `exchange` with the timeout, and words its error for the operator.
    async fn run<T>(
        &self,
        exchange: impl AsyncFnOnce(Instant) -> Result<T, BoxError>,
    ) -> Result<T, BoxError> {
        let deadline = clock::now()
            .checked_add(self.timeout)
            .ok_or("--timeout is too long")?;
        match timeout_at(deadline.into(), exchange(deadline)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) if error.is::<hyper::Error>() => Err(error),
            Ok(Err(error)) if clock::now() < deadline => {
                let reword = |text: String, (from, to)| text.replace(from, to);
                Err(REMEDIES.into_iter().fold(error.to_string(), reword).into())
            }
            _ => Err(format!("no answer within {:?}", self.timeout).into()),
        }
    }
}
