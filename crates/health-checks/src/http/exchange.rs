//! Sends a request, and follows redirects.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Instant;

use http::{HeaderMap, StatusCode};
use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::task::JoinSet;
use tokio::time::timeout_at;

use super::address_guard::is_guarded;
use super::failure::HttpFailure;
use super::redirect::{self, RedirectError};
use super::request::RequestTemplate;
use super::stream::{MAX_HEAD_BYTES, MAX_HEADERS, ResponseStream, Stream};
use super::tls::{Tls, Verification};
use super::tls_failure::ClientCertificate;
use super::url::Url;
use crate::net::connect::connect;
use crate::resolver::Resolver;

const MAX_BODY_BYTES: usize = 64 << 10;
/// The maximum size of a one-byte chunk, including its framing.
const CHUNK_BYTES: usize = 8;

pub(super) struct Client {
    pub(super) max_body_bytes: usize,
    pub(super) max_redirects: u8,
    pub(super) allow_link_local: bool,
    pub(super) tls: Tls,
    /// Treats a redirect to another host as the final response.
    pub(super) same_host_only: bool,
    /// Connects to this Unix socket, instead of the host of the URL.
    pub(super) socket: Option<PathBuf>,
    pub(super) resolver: Resolver,
}

impl Default for Client {
    fn default() -> Self {
        Self {
            max_body_bytes: MAX_BODY_BYTES,
            max_redirects: 0,
            allow_link_local: false,
            tls: Tls::default(),
            same_host_only: false,
            socket: None,
            resolver: Resolver::default(),
        }
    }
}

pub(super) struct FetchedResponse {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: BodyPrefix,
    pub(super) remote: Option<SocketAddr>,
    pub(super) tls: Verification,
    pub(super) client_certificate: ClientCertificate,
    /// How many redirects were followed, and where the last one led.
    pub(super) redirects: u8,
    pub(super) redirected: Option<Url>,
}

/// The part of the body that was read.
#[derive(Debug, Default)]
pub(super) struct BodyPrefix {
    pub(super) bytes: Vec<u8>,
    pub(super) complete: bool,
}

pub(super) struct Transport {
    pub(super) stream: Box<dyn Stream>,
    remote: Option<SocketAddr>,
    tls: Verification,
    client_certificate: ClientCertificate,
}

impl Client {
    /// Sends `request`, follows redirects, and returns the last response. Cancel safe: dropping the
    /// future closes the connection.
    pub(super) async fn fetch(
        &self,
        url: &Url,
        request: &RequestTemplate,
        deadline: Instant,
    ) -> Result<FetchedResponse, HttpFailure> {
        let mut response = self.send(url, request, deadline).await?;
        if self.max_redirects > 0 {
            let (mut url, mut request) = (url.clone(), request.clone());
            while !(self.same_host_only && redirect::leaves_host(&url, &response.headers))
                && let Some((next_url, next_request)) =
                    redirect::next(&url, &request, response.status, &response.headers)?
            {
                let redirects = response.redirects;
                if redirects == self.max_redirects {
                    return Err(RedirectError::TooMany(redirects).into());
                }
                response = self.send(&next_url, &next_request, deadline).await?;
                response.redirects = redirects + 1;
                response.redirected = Some(next_url.clone());
                (url, request) = (next_url, next_request);
            }
        }
        Ok(response)
    }

    /// Opens a connection. With TLS, it offers `protocol` by ALPN.
    pub(super) async fn open(
        &self,
        url: &Url,
        protocol: &[u8],
        deadline: Instant,
    ) -> Result<Transport, HttpFailure> {
        if let Some(socket) = &self.socket {
            return Ok(Transport {
                stream: connect_unix(socket).await.map_err(HttpFailure::Socket)?,
                remote: None,
                tls: Verification::None,
                client_certificate: ClientCertificate::NotRequested,
            });
        }
        let refused = if self.allow_link_local {
            |_| false
        } else {
            is_guarded
        };
        let stream = connect(&self.resolver, url.endpoint(), refused, deadline).await?;
        let remote = stream.peer_addr().ok();
        let mut tls = Verification::None;
        let mut client_certificate = ClientCertificate::NotRequested;
        let stream: Box<dyn Stream> = if url.is_secure() {
            let host = url.endpoint().host();
            let session = self
                .tls
                .handshake(host, stream, &[protocol], deadline)
                .await?;
            tls = self.tls.verification();
            client_certificate = session.client_certificate;
            Box::new(session.stream)
        } else {
            Box::new(stream)
        };
        Ok(Transport {
            stream,
            remote,
            tls,
            client_certificate,
        })
    }

    /// Sends one request on a new connection.
    async fn send(
        &self,
        url: &Url,
        request: &RequestTemplate,
        deadline: Instant,
    ) -> Result<FetchedResponse, HttpFailure> {
        let Transport {
            stream,
            remote,
            tls,
            client_certificate,
        } = self.open(url, b"http/1.1", deadline).await?;
        let request = request.message(url).ok_or(HttpFailure::Host)?;
        let (head, body) = exchange(stream, request, self.max_body_bytes, deadline)
            .await
            .map_err(|failure| failure.with_client_certificate(client_certificate))?;
        Ok(FetchedResponse {
            status: head.status,
            headers: head.headers,
            body,
            remote,
            tls,
            client_certificate,
            redirects: 0,
            redirected: None,
        })
    }
}

#[cfg(unix)]
async fn connect_unix(socket: &Path) -> io::Result<Box<dyn Stream>> {
    Ok(Box::new(tokio::net::UnixStream::connect(socket).await?))
}

#[cfg(not(unix))]
fn connect_unix(_: &Path) -> impl Future<Output = io::Result<Box<dyn Stream>>> {
    std::future::ready(Err(io::ErrorKind::Unsupported.into()))
}

/// Sends `request`, and reads the response with at most `max_bytes` of its body.
async fn exchange(
    stream: Box<dyn Stream>,
    request: http::Request<String>,
    max_bytes: usize,
    deadline: Instant,
) -> Result<(http::response::Parts, BodyPrefix), HttpFailure> {
    let bytes = max_bytes
        .saturating_mul(CHUNK_BYTES)
        .saturating_add(2 * MAX_HEAD_BYTES);
    let (mut sender, connection) = http1::Builder::new()
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_headers(MAX_HEADERS)
        .max_buf_size(MAX_HEAD_BYTES)
        // Some servers accept `Host`, but not `host`.
        .title_case_headers(true)
        .handshake(TokioIo::new(ResponseStream::new(stream, bytes)))
        .await?;
    let response = sender.send_request(request);
    // Dropping the set aborts the connection task, also if this future is cancelled.
    let mut tasks = JoinSet::new();
    tasks.spawn(connection);
    let (head, body) = timeout_at(deadline.into(), response)
        .await
        .map_err(|_| HttpFailure::HeadTimeout)??
        .into_parts();
    let body = timeout_at(deadline.into(), read(body, max_bytes))
        .await
        .map_err(|_| HttpFailure::BodyTimeout)??;
    Ok((head, body))
}

/// Reads at most `max_bytes` of `body`. Returns immediately if the limit is 0.
async fn read(mut body: Incoming, max_bytes: usize) -> hyper::Result<BodyPrefix> {
    let mut read = BodyPrefix {
        bytes: Vec::new(),
        complete: body.is_end_stream(),
    };
    while max_bytes > 0 && !read.complete {
        let frame = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx));
        let Some(frame) = frame.await else {
            read.complete = true;
            break;
        };
        let Ok(data) = frame?.into_data() else {
            continue;
        };
        let room = max_bytes - read.bytes.len();
        read.bytes.extend(data.iter().take(room));
        if data.len() > room {
            break;
        }
    }
    Ok(read)
}
