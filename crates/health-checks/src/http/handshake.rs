//! Gets the certificates of a server by a TLS handshake.
//!
//! In TLS 1.2, a server refuses a client's certificate during the handshake, after it has proven
//! its own. tokio-rustls drops the session of a failed handshake, so this module drives rustls.

use std::io::{self, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::{timeout, timeout_at};
use tokio_rustls::rustls::client::ResolvesClientCert;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, SignatureScheme};

use super::starttls::Protocol;
use crate::clock;
use crate::net::connect::timed_out;

/// The certificates that the server presents, its own first. `config` has accepted them, and the
/// server has proven that it has the key. The server may have refused the client.
pub(super) async fn certificates(
    mut config: ClientConfig,
    name: ServerName<'static>,
    mut stream: TcpStream,
    protocol: Protocol,
    deadline: Instant,
) -> io::Result<Vec<CertificateDer<'static>>> {
    protocol.request_tls(&mut stream, deadline).await?;

    let identity = Arc::new(ObservedIdentity {
        inner: config.client_auth_cert_resolver,
        is_requested: AtomicBool::new(false),
    });
    config.client_auth_cert_resolver = identity.clone();
    let mut session = ClientConnection::new(Arc::new(config), name).map_err(io::Error::other)?;

    let result = timeout_at(deadline.into(), complete(&mut session, &mut stream))
        .await
        .map_err(|_| timed_out("the TLS handshake timed out"))?;

    // Half of the time is kept for judging the certificates.
    let time_left = deadline.saturating_duration_since(clock::now());
    let last_message = protocol.last_message().filter(|_| result.is_ok());
    let closed = close(&mut session, &mut stream, last_message);
    let _ = timeout(time_left / 2, closed).await;

    // rustls has the certificates only after it has verified them and the server's signature.
    let presented = session.peer_certificates().unwrap_or_default();
    let is_requested = identity.is_requested.load(Ordering::Relaxed);
    match result {
        Err(error) if presented.is_empty() || !is_requested => Err(error),
        _ => Ok(presented.to_vec()),
    }
}

/// Exchanges messages until the handshake is complete.
async fn complete(session: &mut ClientConnection, stream: &mut TcpStream) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    while session.is_handshaking() {
        send(session, stream.get_mut()).await?;
        receive(session, &mut stream).await?;
    }
    Ok(())
}

/// Ends the session. Some servers log connections that are closed without `close_notify`. After a
/// failure, this sends the alert.
async fn close(
    session: &mut ClientConnection,
    stream: &mut TcpStream,
    last_message: Option<&[u8]>,
) -> io::Result<()> {
    if let Some(message) = last_message {
        session.writer().write_all(message)?;
        send(session, stream).await?;

        // Waits for the reply. A server may discard a message that arrives with `close_notify`.
        let mut stream = BufReader::new(&mut *stream);
        while session.wants_read() {
            receive(session, &mut stream).await?;
        }
    }

    session.send_close_notify();
    send(session, stream).await
}

/// Waits for data, and passes it to rustls.
async fn receive(
    session: &mut ClientConnection,
    stream: &mut BufReader<&mut TcpStream>,
) -> io::Result<()> {
    let length = session.read_tls(&mut stream.fill_buf().await?)?;
    stream.consume(length);
    if length == 0 {
        return Err(io::Error::new(
            io::ErrorKind::UnexpectedEof,
            "tls handshake eof",
        ));
    }
    session.process_new_packets().map_err(io::Error::other)?;
    Ok(())
}

/// Sends the messages that rustls has queued.
async fn send(session: &mut ClientConnection, stream: &mut TcpStream) -> io::Result<()> {
    let mut messages = Vec::new();
    while session.wants_write() {
        session.write_tls(&mut messages)?;
    }
    stream.write_all(&messages).await
}

/// Presents the configured client certificate, if any, and notes whether the server requested one.
#[derive(Debug)]
struct ObservedIdentity {
    inner: Arc<dyn ResolvesClientCert>,
    is_requested: AtomicBool,
}

impl ResolvesClientCert for ObservedIdentity {
    fn resolve(&self, roots: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.is_requested.store(true, Ordering::Relaxed);
        self.inner.resolve(roots, schemes)
    }

    fn only_raw_public_keys(&self) -> bool {
        self.inner.only_raw_public_keys()
    }

    fn has_certs(&self) -> bool {
        self.inner.has_certs()
    }
}
