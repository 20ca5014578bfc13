//! Redis as a message broker, for `PubSubCheck`.

use std::fmt;

use async_trait::async_trait;
use futures_util::StreamExt;
use health_checks::InvalidCheck;
use health_checks::distributed::{Messages, PubSub};
use health_checks::server::{Resolver, ServerError, connect_to_any};
use health_core::BoxError;
use redis::aio::PubSubStream;
use redis::{Client, ConnectionAddr};

use crate::connection::{ConnectionSource, adapter_error, client, server_error};

/// The channels of a Redis server as topics.
///
/// It keeps one connection for publishing. Each subscription has a connection of its own, as Redis
/// requires; dropping the subscription closes it.
#[must_use = "it does nothing until a check uses it"]
pub struct RedisPubSub {
    client: Client,
    resolver: Resolver,
    publisher: ConnectionSource,
}

impl RedisPubSub {
    /// Connects with the settings of `client`.
    pub fn new(client: Client) -> Self {
        Self {
            publisher: client.clone().into(),
            client,
            resolver: Resolver::default(),
        }
    }

    /// Connects to a URL as [`RedisCheck::connect`](crate::RedisCheck::connect) does.
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed. An unreachable server is not an error here.
    pub fn connect(url: &str) -> Result<Self, InvalidCheck> {
        Ok(Self::new(client(url)?))
    }

    /// A connection for subscriptions.
    ///
    /// The client takes no resolver here. So the name is replaced by its addresses, except where TLS
    /// needs it to verify the certificate.
    async fn subscriber(&self) -> Result<redis::aio::PubSub, ServerError> {
        let info = self.client.get_connection_info();
        match info.addr() {
            ConnectionAddr::Tcp(host, port) => {
                let addresses = self.resolver.addresses(host, *port).await?;
                connect_to_any(&addresses, |address| async move {
                    let address = ConnectionAddr::Tcp(address.ip().to_string(), *port);
                    let client =
                        Client::open(info.clone().set_addr(address)).map_err(server_error)?;
                    client.get_async_pubsub().await.map_err(server_error)
                })
                .await
            }
            ConnectionAddr::TcpTls { host, port, .. } => {
                // A name server that hangs is noticed here, before the client uses it.
                self.resolver.addresses(host, *port).await?;
                self.client.get_async_pubsub().await.map_err(server_error)
            }
            _ => self.client.get_async_pubsub().await.map_err(server_error),
        }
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
        let mut connection = self.subscriber().await.map_err(adapter_error)?;
        connection.subscribe(topic).await?;
        Ok(Box::new(Subscription(connection.into_on_message())))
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

    /// The server ends a subscription with its connection.
    async fn close(self: Box<Self>) -> Result<(), BoxError> {
        Ok(())
    }
}
