//! An HTTP/2 channel that resolves names on dedicated threads. `etcd-client`'s resolver would block
//! the runtime's pool while a name server hangs.
//!
//! The channel also does the TLS handshake. tonic takes no crypto provider, and `etcd-client`'s TLS
//! features conflict with a service that uses OpenSSL.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Poll, ready};

use etcd_client::{BalancedChannelBuilder, Channel, Error};
use futures_util::stream;
use health_core::BoxError;
use http::Uri;
use http::uri::Scheme;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{self, Sender};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tonic::transport::Endpoint;
use tonic::transport::channel::Change;
use tower::ServiceExt as _;
use tower::balance::p2c::Balance;
use tower::buffer::Buffer;
use tower::discover;
use tower::load::Constant;
use tower::util::BoxCloneSyncService;

use health_connection::Resolver;

use crate::login;

/// How many requests may wait for a connection.
const BUFFER: usize = 16;

/// Resolves the name of one host, and rotates its addresses.
#[derive(Default)]
pub(crate) struct HostResolver {
    resolver: Resolver,
    lookups: AtomicUsize,
}

impl HostResolver {
    async fn addresses(self: Arc<Self>, name: Name) -> io::Result<std::vec::IntoIter<SocketAddr>> {
        // The connector knows the port.
        let mut addresses = self.resolver.addresses(name.as_str(), 0).await?;
        // A frozen member still accepts connections, so each connection starts with another
        // address.
        let first = self.lookups.fetch_add(1, Ordering::Relaxed) % addresses.len().max(1);
        addresses.rotate_left(first);
        Ok(addresses.into_iter())
    }
}

/// Connects to one endpoint.
pub(crate) struct Connector {
    pub(crate) resolver: Arc<HostResolver>,
    pub(crate) transport: Transport,
}

/// How a connection is encrypted.
#[derive(Clone)]
pub(crate) enum Transport {
    Plain,
    /// The channel does the handshake, with the settings of the endpoints.
    OwnTls(TlsConnector),
    /// tonic does the handshake, with the service's `with_tls`.
    ClientTls,
}

impl Connector {
    /// The channel that tonic would make, but with our resolver and TLS. It connects when it is
    /// first used.
    fn channel(&self, endpoint: Endpoint) -> Result<tonic::transport::Channel, BoxError> {
        let resolver = self.resolver.clone();
        let resolver = tower::service_fn(move |name| resolver.clone().addresses(name));
        let mut connector = HttpConnector::new_with_resolver(resolver);
        connector.enforce_http(false);
        connector.set_nodelay(endpoint.get_tcp_nodelay());
        connector.set_keepalive(endpoint.get_tcp_keepalive());
        connector.set_keepalive_interval(endpoint.get_tcp_keepalive_interval());
        connector.set_keepalive_retries(endpoint.get_tcp_keepalive_retries());
        connector.set_connect_timeout(endpoint.get_connect_timeout());

        let tls = match &self.transport {
            // A tonic without TLS would connect in plain text.
            Transport::Plain if endpoint.uri().scheme() == Some(&Scheme::HTTPS) => {
                return Err("an https:// endpoint has no TLS settings".into());
            }
            Transport::Plain | Transport::ClientTls => {
                return Ok(endpoint.connect_with_connector_lazy(connector));
            }
            Transport::OwnTls(tls) => tls.clone(),
        };

        let host = endpoint.uri().host().unwrap_or_default();
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?;
        let tcp = connector.map_err(BoxError::from);
        let connector = tcp.and_then(move |stream: TokioIo<TcpStream>| {
            let handshake = tls.connect(name, stream.into_inner());
            async { Ok::<_, BoxError>(TokioIo::new(handshake.await?)) }
        });

        // etcd reads the client certificate only for requests with this scheme.
        let mut origin = endpoint.uri().clone().into_parts();
        origin.scheme = Some(Scheme::HTTPS);
        let endpoint = endpoint.origin(origin.try_into()?);
        Ok(endpoint.connect_with_connector_lazy(connector))
    }
}

impl BalancedChannelBuilder for Connector {
    type Error = Error;

    fn balanced_channel(
        self,
        buffer: usize,
    ) -> Result<(Channel, Sender<Change<Uri, Endpoint>>), Error> {
        let (sender, mut changes) = mpsc::channel(buffer);
        let discovered = stream::poll_fn(move |cx| {
            let change = ready!(changes.poll_recv(cx));
            // The sender is gone, so there are no further changes.
            let Some(change) = change else {
                return Poll::Pending;
            };
            Poll::Ready(Some(Ok::<_, BoxError>(match change {
                Change::Insert(uri, endpoint) => {
                    discover::Change::Insert(uri, Constant::new(self.channel(endpoint)?, 0))
                }
                Change::Remove(uri) => discover::Change::Remove(uri),
            })))
        });

        let balanced = Buffer::new(Balance::new(discovered), BUFFER);
        let channel = tower::service_fn(move |request| login::send(balanced.clone(), request));
        Ok((Channel::Custom(BoxCloneSyncService::new(channel)), sender))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_https_endpoint_gets_no_plain_channel() {
        let connector = Connector {
            resolver: Arc::default(),
            transport: Transport::Plain,
        };
        let channel = |url| connector.channel(Endpoint::from_static(url));
        assert!(channel("https://etcd:2379").is_err());
        assert!(channel("http://etcd:2379").is_ok());
    }
}
