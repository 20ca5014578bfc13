//! Redis as a message broker, for `PubSubCheck`.

use std::fmt;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use futures_util::StreamExt;
use health_checks::InvalidSettings;
use health_checks::distributed::{Messages, PubSub};
use health_checks::tls::Tls;
use health_connection::{ErrorKind, RejectedLogins, ServerError};
use health_core::BoxError;
use redis::Client;
use redis::aio::PubSubStream;

use crate::adapter::{is_responsive, judge};
use crate::connection::ConnectionSource;
use crate::connector::Connector;
use crate::error::{adapter_error, server_error};

/// An adapter that lets a `PubSubCheck` from `health-checks` send a message through a Redis
/// channel.
///
/// It keeps one connection for publishing. Each subscription has a dedicated connection, as Redis
/// requires; dropping the subscription closes it. In a cluster, both use the node of the URL.
///
/// If the server rejects the login of a subscription, the check is degraded while the connection
/// for publishing responds, and unhealthy after the
/// [grace period](health_checks::server#rejected-logins).
///
/// # The service's own subscriptions
///
/// The check uses other connections than the service's subscriptions, so it stays healthy if one of
/// those dies silently. To detect that, send a ping on the subscription's connection after 15 s
/// without a message, and subscribe again if the ping fails.
///
/// In a worker, wrap the ping and the subscribe call in an `attempt` each, with a timeout. Give
/// both attempts the same name, so that a successful subscription clears the ping's failure.
#[must_use = "it does nothing until a check uses it"]
pub struct RedisPubSub {
    connector: Arc<Connector>,
    publisher: ConnectionSource,
    rejections: Mutex<RejectedLogins>,
}

impl RedisPubSub {
    /// Creates an adapter that opens its connections with the settings of the service's `client`.
    pub fn new(client: Client) -> Self {
        Self::with_connector(client.into())
    }

    /// Creates an adapter from a URL as for [`ConnectionSource::connect`]. It connects when it is
    /// first used.
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed. An unreachable server is not an error here.
    pub fn connect(url: &str) -> Result<Self, InvalidSettings> {
        Connector::parse(url, None).map(Self::with_connector)
    }

    /// Creates an adapter like [`connect`](Self::connect), with these TLS settings. Use it for a
    /// private authority or a client certificate.
    ///
    /// # Errors
    ///
    /// Fails as [`connect`](Self::connect) does, and unless the URL is `rediss://` without
    /// `#insecure`.
    pub fn connect_with(url: &str, tls: Tls) -> Result<Self, InvalidSettings> {
        Connector::parse(url, Some(tls)).map(Self::with_connector)
    }

    fn with_connector(connector: Connector) -> Self {
        let connector = Arc::new(connector);
        Self {
            publisher: ConnectionSource::dedicated(Arc::clone(&connector)),
            connector,
            rejections: Mutex::default(),
        }
    }

    async fn open_subscription(&self, topic: &str) -> Result<Subscription, ServerError> {
        let connection = self.connector.subscriber().await;
        let mut connection = connection.map_err(ServerError::of_login)?;
        connection.subscribe(topic).await.map_err(server_error)?;
        Ok(Subscription(connection.into_on_message()))
    }
}

/// Omits the address, which may contain a password.
impl fmt::Debug for RedisPubSub {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RedisPubSub").finish_non_exhaustive()
    }
}

#[async_trait]
impl PubSub for RedisPubSub {
    async fn subscribe(&self, topic: &str) -> Result<Box<dyn Messages>, BoxError> {
        let mut subscription = self.open_subscription(topic).await;
        // A server at `maxclients` closes a new connection, and so does a proxy with a dead server.
        let is_closed = matches!(&subscription, Err(error) if *error.kind() == ErrorKind::Ended);
        if is_closed && is_responsive(&self.publisher).await {
            subscription = Err(ServerError::new(ErrorKind::TooManyConnections));
        }
        let subscription = judge(subscription, &self.publisher, &self.rejections).await?;
        Ok(Box::new(subscription))
    }

    async fn publish(&self, topic: &str, message: &[u8]) -> Result<(), BoxError> {
        let command = redis::cmd("PUBLISH").arg(topic).arg(message).to_owned();
        self.publisher.query(&command).await.map_err(adapter_error)
    }
}

struct Subscription(PubSubStream);

#[async_trait]
impl Messages for Subscription {
    async fn next(&mut self) -> Result<Option<Vec<u8>>, BoxError> {
        let message = self.0.next().await;
        Ok(message.map(|message| message.get_payload_bytes().to_vec()))
    }
}
