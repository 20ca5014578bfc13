//! Performs the TLS handshake of an accepted socket, if the server has a certificate.

use std::io;

use super::connection::Socket;

#[derive(Clone, Debug, Default)]
pub(crate) struct Transport {
    #[cfg(feature = "admin")]
    pub(crate) tls: Option<std::sync::Arc<tokio_rustls::rustls::ServerConfig>>,
}

impl Transport {
    /// The header timeout of the connection also limits its handshake.
    #[allow(clippy::unused_async, reason = "only TLS awaits")]
    pub(super) async fn accept(self, socket: Box<dyn Socket>) -> io::Result<Box<dyn Socket>> {
        #[cfg(feature = "admin")]
        if let Some(config) = self.tls {
            let handshake = tokio_rustls::TlsAcceptor::from(config).accept(socket);
            return Ok(Box::new(handshake.await?));
        }
        Ok(socket)
    }
}
