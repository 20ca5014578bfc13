//! Sends requests with reqwest, for [`HttpCheck`](super::HttpCheck) and the `health` command.
//!
//! Errors never contain the URL. Their kind is [`TimedOut`](io::ErrorKind::TimedOut) after a
//! timeout.

use std::error::Error;
use std::io::{self, Read as _};
use std::net::SocketAddr;
use std::time::Instant;

use flate2::bufread::MultiGzDecoder;
use health_connection::Resolver;
use http_body_util::BodyExt as _;
use reqwest::header::{CONNECTION, CONTENT_LENGTH, HOST, HeaderMap, HeaderValue};
use reqwest::header::{CONTENT_ENCODING, TRANSFER_ENCODING};
use reqwest::redirect::Policy;
use reqwest::{Body, ClientBuilder, Method, Request, Response, StatusCode, Url, Version};
use tokio::time::timeout_at;

use super::connection_thread::Leases;
use super::redirect::{self, shown};
use crate::clock;
use crate::net::connect::{RESERVE, resolve, timed_out};
use crate::tls::Tls;

const AGENT: &str = concat!("health-checks/", env!("CARGO_PKG_VERSION"));
const MAX_HEADERS: usize = 1000;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Sends each request on a new connection, without a proxy.
#[derive(Debug, Default)]
pub struct Client {
    /// The settings for `https` URLs.
    pub tls: Tls,
    /// How many redirects are followed. With 0, a redirect is the final response.
    pub max_redirects: u8,
    /// Follows only redirects of read-only requests to the same host, as the kubelet does.
    pub same_host_only: bool,
    resolver: Resolver,
    leases: Leases,
}

/// A clone has its own resolver and leases, so it does not wait for the requests of other clones.
impl Clone for Client {
    fn clone(&self) -> Self {
        Self {
            tls: self.tls.clone(),
            resolver: Resolver::default(),
            leases: Leases::default(),
            ..*self
        }
    }
}

/// A response with the start of its body.
#[derive(Debug, Default)]
pub struct BufferedResponse {
    /// The status code.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The body, up to the limit. A gzip body is decompressed.
    pub body: Vec<u8>,
    /// The trailers, if the body was read to its end.
    pub trailers: HeaderMap,
    /// Whether the body is longer than the limit.
    pub is_truncated: bool,
    /// Whether the body could not be decompressed to its end.
    pub(super) is_damaged: bool,
    /// The origin of the URL after redirects.
    pub(super) url: String,
    pub(super) remote: Option<SocketAddr>,
    /// Always 0 with the service's client, which does not report it.
    pub(super) redirects: u8,
}

impl BufferedResponse {
    /// Some servers compress although the request does not ask for it. If the service's client has
    /// decompressed the body, it has also removed the header.
    fn is_gzip(&self) -> bool {
        let mut encodings = self
            .headers
            .get_all(CONTENT_ENCODING)
            .iter()
            .flat_map(HeaderValue::to_str);
        encodings.any(|encoding| encoding.to_ascii_lowercase().contains("gzip"))
            && self.body.starts_with(&GZIP_MAGIC)
    }

    fn decompress(&mut self, max_bytes: usize) {
        let compressed = std::mem::take(&mut self.body);
        let decoder = MultiGzDecoder::new(compressed.as_slice());
        let result = decoder
            .take(max_bytes as u64 + 1)
            .read_to_end(&mut self.body);

        self.is_damaged = result.is_err() && !self.is_truncated;
        self.is_truncated |= self.body.len() > max_bytes;
        self.body.truncate(max_bytes);
    }
}

impl Client {
    /// Sends `request`, follows redirects, and reads up to `max_body_bytes` of the last response.
    /// `configure` adjusts reqwest's client. Cancel safe: dropping the future closes the
    /// connection.
    ///
    /// # Errors
    ///
    /// Fails if no valid response arrives before `deadline`.
    pub async fn fetch(
        &self,
        mut request: Request,
        configure: impl Fn(ClientBuilder) -> ClientBuilder,
        max_body_bytes: usize,
        deadline: Instant,
    ) -> io::Result<BufferedResponse> {
        let thread = wait_for_response(deadline, self.leases.acquire()).await?;

        let mut redirects = 0;
        loop {
            let builder = self.builder(&mut request, deadline).await?;
            let client = configure(builder).build().map_err(without_url)?;
            let response = thread.run(send_copy(&client, &request));
            let response = wait_for_response(deadline, response).await??;
            let target = if self.max_redirects > 0 {
                redirect::target(request.url(), response.status(), response.headers())
                    .transpose()?
            } else {
                None
            };
            let Some(target) = target.filter(|target| self.may_follow(&request, target)) else {
                let response = read(response, max_body_bytes, deadline).await?;
                return Ok(BufferedResponse {
                    redirects,
                    ..response
                });
            };
            if redirects == self.max_redirects {
                let message = format!("redirected more than {redirects} times");
                return Err(io::Error::other(message));
            }
            redirects += 1;
            request = redirect::follow(request, response.status(), target)?;
        }
    }

    fn may_follow(&self, request: &Request, target: &Url) -> bool {
        !self.same_host_only || request.method().is_safe() && request.url().host() == target.host()
    }

    /// Configures a client for one request. The name is resolved here, because reqwest would take a
    /// thread of the runtime's blocking pool for each lookup that hangs.
    async fn builder(&self, request: &mut Request, deadline: Instant) -> io::Result<ClientBuilder> {
        let url = request.url();
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let port = url.port_or_known_default().unwrap_or_default();
        let addresses = resolve(&self.resolver, host, port, deadline).await?;
        let builder = self.tls_builder(request)?;
        if request.version() == Version::HTTP_2 {
            move_host_to_url(request)?;
        }
        let now = clock::now();
        let connect_deadline = clock::shortly_before(now, deadline, RESERVE);
        let close = (CONNECTION, HeaderValue::from_static("close"));
        Ok(builder
            .resolve_to_addrs(request.url().host_str().unwrap_or_default(), &addresses)
            // The addresses share this time, so the next one is tried if one drops packets.
            .connect_timeout(connect_deadline.saturating_duration_since(now))
            .no_proxy()
            // reqwest would send custom headers and the body to another origin.
            .redirect(Policy::none())
            .user_agent(AGENT)
            .default_headers(HeaderMap::from_iter([close]))
            // Some servers accept `Host`, but not `host`.
            .http1_title_case_headers()
            .http1_allow_obsolete_multiline_headers_in_responses(true)
            .http1_allow_spaces_after_header_name_in_responses(true)
            .http1_ignore_invalid_headers_in_responses(true)
            .http1_max_headers(MAX_HEADERS))
    }

    #[cfg(any(feature = "aws-lc-rs", feature = "ring"))]
    fn tls_builder(&self, request: &Request) -> io::Result<ClientBuilder> {
        // reqwest always needs a configuration, but an `http` URL must work without root
        // certificates.
        let mut tls = match request.url().scheme() {
            "https" => self.tls.probe_config()?,
            _ => Tls::not_verified().probe_config()?,
        };
        let is_http2 = request.version() == Version::HTTP_2;
        tls.alpn_protocols = vec![if is_http2 { "h2" } else { "http/1.1" }.into()];
        Ok(reqwest::Client::builder().tls_backend_preconfigured(tls))
    }

    /// Refuses a redirect to HTTPS. The service may have enabled TLS in reqwest, but it would
    /// ignore our settings.
    #[cfg(not(any(feature = "aws-lc-rs", feature = "ring")))]
    #[allow(clippy::unused_self, reason = "the signature is the same with TLS")]
    fn tls_builder(&self, request: &Request) -> io::Result<ClientBuilder> {
        /// Stands in for reqwest's method, which exists only if the service has enabled TLS there.
        #[allow(dead_code, reason = "reqwest's own method takes precedence")]
        trait WithoutTls: Sized {
            fn tls_certs_only(self, _: [(); 0]) -> Self {
                self
            }
        }
        impl WithoutTls for ClientBuilder {}

        match request.url().scheme() {
            "https" => Err(io::Error::other(crate::tls::missing_provider())),
            // Otherwise reqwest would load the system's roots in each run, and fail in an image
            // that has none.
            _ => Ok(reqwest::Client::builder().tls_certs_only([])),
        }
    }
}

/// HTTP/2 sends the host as a part of the URL. The addresses of the original URL still apply.
fn move_host_to_url(request: &mut Request) -> io::Result<()> {
    let Some(host) = request.headers_mut().remove(HOST) else {
        return Ok(());
    };
    let url = request.url_mut();
    let is_set = url.set_host(host.to_str().ok()).is_ok() && url.set_port(None).is_ok();
    if is_set && url.domain().is_some() {
        Ok(())
    } else {
        Err(io::Error::other("the header `host` is not a host name"))
    }
}

/// Sends a copy of `request` with the service's client, and waits for the head of the response. The
/// client pools its connections, so they stay on the service's runtime.
pub(super) async fn send(
    client: &reqwest::Client,
    request: &Request,
    deadline: Instant,
) -> io::Result<Response> {
    wait_for_response(deadline, send_copy(client, request)).await?
}

async fn wait_for_response<T>(deadline: Instant, work: impl Future<Output = T>) -> io::Result<T> {
    let result = timeout_at(deadline.into(), work).await;
    result.map_err(|_| timed_out("no response in time"))
}

async fn send_copy(client: &reqwest::Client, request: &Request) -> io::Result<Response> {
    let body = request.body().and_then(Body::as_bytes).unwrap_or_default();
    let mut headers = request.headers().clone();
    // hyper omits the length of an empty body, to which some servers respond with 411 (RFC 9110,
    // section 8.6).
    if body.is_empty()
        && matches!(
            *request.method(),
            Method::POST | Method::PUT | Method::PATCH
        )
    {
        headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
    }
    // Unlike `Client::execute`, this turns the URL's credentials into a header.
    let response = client
        .request(request.method().clone(), request.url().clone())
        .headers(headers)
        .body(body.to_vec())
        .send();
    response.await.map_err(without_url)
}

/// Reads at most `max_bytes` of the body. Returns immediately if the limit is 0.
pub(super) async fn read(
    mut response: Response,
    max_bytes: usize,
    deadline: Instant,
) -> io::Result<BufferedResponse> {
    let mut read = BufferedResponse {
        status: response.status(),
        headers: std::mem::take(response.headers_mut()),
        is_truncated: max_bytes == 0 && response.content_length() != Some(0),
        url: shown(response.url()),
        remote: response.remote_addr(),
        ..BufferedResponse::default()
    };
    let has_length =
        [CONTENT_LENGTH, TRANSFER_ENCODING].map(|name| read.headers.contains_key(name));
    let mut body = Body::from(response);
    while !read.is_truncated {
        let frame = timeout_at(deadline.into(), body.frame()).await;
        let frame = frame.map_err(|_| timed_out("the response body timed out"))?;
        let frame = match frame.map(|frame| frame.map_err(without_url)) {
            None => break,
            // Simple servers end a body by closing the connection, without ending TLS first.
            Some(Err(error)) if !has_length.contains(&true) && lacks_close_notify(&error) => break,
            Some(frame) => frame?,
        };
        if let Some(data) = frame.data_ref() {
            let room = max_bytes - read.body.len();
            read.body.extend(data.iter().take(room));
            read.is_truncated = data.len() > room;
        }
        read.trailers
            .extend(frame.into_trailers().unwrap_or_default());
    }

    if read.is_gzip() {
        read.decompress(max_bytes);
    }
    Ok(read)
}

/// rustls has no type for this error, and a decompressor uses the same `io::ErrorKind`.
fn lacks_close_notify(error: &io::Error) -> bool {
    error.to_string().contains("close_notify")
}

/// Reduces `error` to the words of the OS, rustls or hyper. reqwest's own text contains the URL.
fn without_url(error: reqwest::Error) -> io::Error {
    match (error.is_timeout(), error.is_connect()) {
        (true, true) => return timed_out("no connection in time"),
        (true, false) => return timed_out("no response in time"),
        (false, _) => {}
    }
    let causes: Vec<_> = std::iter::successors(error.source(), |&cause| cause.source())
        .filter(|cause| !cause.is::<reqwest::Error>())
        .map(ToString::to_string)
        // hyper-util adds this wrapper to every error.
        .filter(|text| !text.starts_with("client error ("))
        .collect();
    if causes.is_empty() {
        io::Error::other(error.without_url())
    } else {
        io::Error::other(causes.join(": "))
    }
}
