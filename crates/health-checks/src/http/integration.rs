//! The client of [`HttpCheck`](super::HttpCheck), configured for the command `health`.

use std::path::Path;
use std::time::Instant;

use health_core::BoxError;
use http::{Request, Response, Uri};

use super::exchange::Client;
use super::request::RequestTemplate;
pub use super::stream::Stream;
use super::tls::Tls;
use super::url::Url;

/// Enough for the report of a node with thousands of checks.
const MAX_BODY_BYTES: usize = 4 << 20;
/// The limit of the kubelet.
const MAX_REDIRECTS: u8 = 10;

/// Sends `request` over HTTP/1.1, through the Unix `socket` if there is one, and reads up to 4 MiB of
/// the body. Cancel safe.
///
/// A read-only request follows redirects on the same host, as the kubelet does. Its headers are sent
/// only to the original origin.
///
/// # Errors
///
/// Fails if the URL is invalid, or if no valid response arrives before `deadline`.
pub async fn send(
    request: Request<String>,
    socket: Option<&Path>,
    tls: &Tls,
    deadline: Instant,
) -> Result<Response<Vec<u8>>, BoxError> {
    let (head, body) = request.into_parts();
    let (url, _) = Url::parse(&head.uri.to_string())?;
    let client = Client {
        max_body_bytes: MAX_BODY_BYTES,
        max_redirects: if head.method.is_safe() {
            MAX_REDIRECTS
        } else {
            0
        },
        same_host_only: true,
        socket: socket.map(Path::to_owned),
        ..client(tls)
    };
    let request = RequestTemplate {
        method: head.method,
        headers: head.headers,
        body,
    };
    let fetched = client.fetch(&url, &request, deadline).await?;
    let mut response = Response::new(fetched.body.bytes);
    *response.status_mut() = fetched.status;
    *response.headers_mut() = fetched.headers;
    Ok(response)
}

/// Opens a connection for HTTP/2, with TLS if `url` is `https`. Cancel safe.
///
/// # Errors
///
/// Fails if the URL is invalid, or if the connection is not established before `deadline`.
pub async fn connect_http2(
    url: &Uri,
    tls: &Tls,
    deadline: Instant,
) -> Result<Box<dyn Stream>, BoxError> {
    let (url, _) = Url::parse(&url.to_string())?;
    Ok(client(tls).open(&url, b"h2", deadline).await?.stream)
}

fn client(tls: &Tls) -> Client {
    Client {
        // The operator chose the host, and redirects do not leave it.
        allow_link_local: true,
        tls: tls.clone(),
        ..Client::default()
    }
}
