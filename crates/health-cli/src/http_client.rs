//! Sends requests, each on a connection of its own.

use std::error::Error;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use http::header::{ACCEPT, HOST, LOCATION, USER_AGENT};
use http::{HeaderMap, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Empty, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use iri_string::types::{UriAbsoluteStr, UriReferenceStr};
use tokio::net::{TcpStream, UnixStream};
use tokio::task::JoinSet;

use crate::stream::{ResponseStream, Stream};
use crate::tls;

pub(crate) type BoxError = Box<dyn Error + Send + Sync>;

/// Enough for the report of a node with thousands of checks. The rest of a body is not read.
const MAX_BODY_BYTES: usize = 4 << 20;
/// The limit of curl.
const MAX_HEADERS: usize = 5000;
/// The limit of Kubernetes.
const MAX_REDIRECTS: usize = 10;

pub(crate) struct BufferedResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
    pub(crate) trailers: HeaderMap,
}

/// Sends `GET url`. Like the kubelet, follows redirects only to the same host, and returns any other redirect
/// as the response.
pub(crate) async fn get(url: &Uri, socket: Option<&Path>) -> Result<BufferedResponse, BoxError> {
    let mut url = url.clone();
    for _ in 0..=MAX_REDIRECTS {
        let response = get_once(&url, socket).await?;
        match redirect(&url, &response)? {
            Some(next) if next.host() == url.host() => url = next,
            _ => return Ok(response),
        }
    }
    Err(format!("more than {MAX_REDIRECTS} redirects").into())
}

async fn get_once(url: &Uri, socket: Option<&Path>) -> Result<BufferedResponse, BoxError> {
    let authority = url.authority().map_or("", |it| it.as_str());
    // Unlike `as_str`, `to_string` adds the `/` if the URL has a query but no path.
    let path = url.path_and_query().map_or("/".into(), ToString::to_string);
    let request = Request::get(path)
        .header(HOST, authority)
        .header(USER_AGENT, concat!("health/", env!("CARGO_PKG_VERSION")))
        .header(ACCEPT, "*/*")
        .header("connection", "close")
        .body(Empty::<Bytes>::new())?;
    let stream = open(url, socket).await?;
    let stream = TokioIo::new(ResponseStream::new(stream));
    let mut http = http1::Builder::new();
    // Some servers accept `Host`, but not `host`.
    http.title_case_headers(true);
    // As tolerant as curl.
    http.max_headers(MAX_HEADERS)
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true);
    let (mut sender, connection) = http.handshake(stream).await?;
    let response = sender.send_request(request);
    // Dropping the set aborts the connection task.
    let mut tasks = JoinSet::new();
    tasks.spawn(connection);
    read(response.await?).await
}

/// Sends `request` over HTTP/2 without TLS.
pub(crate) async fn post_http2(
    request: Request<Full<Bytes>>,
) -> Result<BufferedResponse, BoxError> {
    let stream = TokioIo::new(connect(request.uri(), 80).await?);
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
    let mut tasks = JoinSet::new();
    tasks.spawn(connection);
    read(sender.send_request(request).await?).await
}

async fn open(url: &Uri, socket: Option<&Path>) -> Result<Box<dyn Stream>, BoxError> {
    if let Some(socket) = socket {
        return Ok(Box::new(UnixStream::connect(socket).await?));
    }
    if url.scheme_str() == Some("https") {
        let stream = connect(url, 443).await?;
        return tls::handshake(url.host().unwrap_or_default(), stream).await;
    }
    Ok(Box::new(connect(url, 80).await?))
}

async fn connect(url: &Uri, default_port: u16) -> Result<TcpStream, BoxError> {
    let host = url.host().unwrap_or_default();
    let port = url.port_u16().unwrap_or(default_port);
    if host.eq_ignore_ascii_case("localhost") {
        // The service may listen on either address, and `/etc/hosts` may list only the other.
        let both: [SocketAddr; 2] = [
            (Ipv4Addr::LOCALHOST, port).into(),
            (Ipv6Addr::LOCALHOST, port).into(),
        ];
        return Ok(TcpStream::connect(&both[..]).await?);
    }
    let host = host.trim_start_matches('[').trim_end_matches(']');
    Ok(TcpStream::connect((host, port)).await?)
}

async fn read(response: http::Response<Incoming>) -> Result<BufferedResponse, BoxError> {
    let (head, mut body) = response.into_parts();
    let mut response = BufferedResponse {
        status: head.status,
        headers: head.headers,
        body: Vec::new(),
        trailers: HeaderMap::new(),
    };
    while let Some(frame) = body.frame().await {
        match frame?.into_data() {
            Ok(data) => response.body.extend_from_slice(&data),
            Err(frame) => response.trailers = frame.into_trailers().unwrap_or_default(),
        }
        if response.body.len() > MAX_BODY_BYTES {
            break;
        }
    }
    Ok(response)
}

/// Returns the target of a redirect; `None` for other responses.
fn redirect(url: &Uri, response: &BufferedResponse) -> Result<Option<Uri>, BoxError> {
    let Some(location) = response.headers.get(LOCATION) else {
        return Ok(None);
    };
    if !matches!(response.status.as_u16(), 301 | 302 | 303 | 307 | 308) {
        return Ok(None);
    }
    let base = url.to_string();
    let resolved = UriReferenceStr::new(location.to_str()?)?
        .resolve_against(UriAbsoluteStr::new(&base)?)
        .to_string();
    Ok(Some(resolved.parse()?))
}
