//! An HTTP/2 channel that resolves names on threads of its own. The resolver of `etcd-client` would block the
//! runtime's pool while a name server hangs.

use std::collections::HashMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Poll, ready};

use etcd_client::{BalancedChannelBuilder, Channel, Error};
use futures_util::stream;
use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use tokio::sync::mpsc::{self, Sender};
use tonic::transport::Endpoint;
use tonic::transport::channel::Change;
use tower::balance::p2c::Balance;
use tower::buffer::Buffer;
use tower::discover;
use tower::load::Constant;
use tower::util::BoxCloneSyncService;

use health_checks::server::Resolver;

/// How many requests may wait for a connection.
const BUFFER: usize = 16;

/// The resolvers of one check, one for each name, with the number of its lookups.
#[derive(Clone)]
pub(crate) struct Resolvers(Arc<HashMap<String, (Resolver, AtomicUsize)>>);

impl Resolvers {
    pub(crate) fn new(hosts: impl IntoIterator<Item = String>) -> Self {
        let resolvers = hosts
            .into_iter()
            .map(|host| (host, (Resolver::default(), AtomicUsize::new(0))));
        Self(Arc::new(resolvers.collect()))
    }

    async fn addresses(self, name: Name) -> io::Result<std::vec::IntoIter<SocketAddr>> {
        let resolver = self.0.get(name.as_str());
        let (resolver, lookups) =
            resolver.ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))?;
        // The connector knows the port.
        let mut addresses = resolver.addresses(name.as_str(), 0).await?;
        // A frozen member still accepts connections, so each connection starts with another address.
        let first = lookups.fetch_add(1, Ordering::Relaxed) % addresses.len().max(1);
        addresses.rotate_left(first);
        Ok(addresses.into_iter())
    }

    /// The channel that tonic would make, but with our resolver. It connects when it is first used.
    fn channel(&self, endpoint: &Endpoint) -> tonic::transport::Channel {
        let resolvers = self.clone();
        let resolver = tower::service_fn(move |name| resolvers.clone().addresses(name));
        let mut connector = HttpConnector::new_with_resolver(resolver);
        connector.enforce_http(false);
        connector.set_nodelay(endpoint.get_tcp_nodelay());
        connector.set_keepalive(endpoint.get_tcp_keepalive());
        connector.set_keepalive_interval(endpoint.get_tcp_keepalive_interval());
        connector.set_keepalive_retries(endpoint.get_tcp_keepalive_retries());
        connector.set_connect_timeout(endpoint.get_connect_timeout());
        endpoint.connect_with_connector_lazy(connector)
    }
}

impl BalancedChannelBuilder for Resolvers {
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
            Poll::Ready(Some(Ok::<_, Infallible>(match change {
                Change::Insert(uri, endpoint) => {
                    discover::Change::Insert(uri, Constant::new(self.channel(&endpoint), 0))
                }
                Change::Remove(uri) => discover::Change::Remove(uri),
            })))
        });
        let balanced = Buffer::new(Balance::new(discovered), BUFFER);
        Ok((Channel::Custom(BoxCloneSyncService::new(balanced)), sender))
    }
}
