//! NATS as a message broker, for `PubSubCheck`.

use async_nats::{Client, Subscriber};
use async_trait::async_trait;
use futures_util::StreamExt;
use health_checks::InvalidSettings;
use health_checks::distributed::{Messages, PubSub};
use health_core::BoxError;

use crate::NAME;
use crate::connection::ConnectionSource;
use crate::error::client_error;

/// An adapter that lets a `PubSubCheck` from `health-checks` send a message through a NATS subject.
#[derive(Debug)]
#[must_use = "it does nothing until a check uses it"]
pub struct NatsPubSub {
    source: ConnectionSource,
}

impl NatsPubSub {
    /// Creates an adapter that uses the service's [client](ConnectionSource).
    pub fn new(source: impl Into<ConnectionSource>) -> Self {
        Self {
            source: source.into(),
        }
    }

    /// Creates an adapter with a [dedicated client](ConnectionSource::connect), which connects when
    /// it is first used.
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed. An unreachable server is not an error here.
    pub fn connect(urls: &str) -> Result<Self, InvalidSettings> {
        ConnectionSource::connect(urls).map(Self::new)
    }
}

#[async_trait]
impl PubSub for NatsPubSub {
    async fn subscribe(&self, topic: &str) -> Result<Box<dyn Messages>, BoxError> {
        let subscription = self.source.call(async |connection| {
            let client = connection.client.clone();
            let result = client.subscribe(topic.to_owned()).await;
            let subscriber = result.map_err(client_error)?;
            // Once a later message has arrived, the server has processed the subscription.
            connection.echo().await?;
            Ok(Box::new(Subscription { subscriber, client }) as Box<dyn Messages>)
        });
        subscription.await.map_err(|error| error.into_error(NAME))
    }

    async fn publish(&self, topic: &str, message: &[u8]) -> Result<(), BoxError> {
        let published = self.source.call(async |connection| {
            let client = &connection.client;
            let sent = client.publish(topic.to_owned(), message.to_vec().into());
            sent.await.map_err(client_error)?;
            client.flush().await.map_err(client_error)
        });
        published.await.map_err(|error| error.into_error(NAME))
    }
}

struct Subscription {
    subscriber: Subscriber,
    client: Client,
}

#[async_trait]
impl Messages for Subscription {
    async fn next(&mut self) -> Result<Option<Vec<u8>>, BoxError> {
        let message = self.subscriber.next().await;
        Ok(message.map(|message| message.payload.to_vec()))
    }

    async fn close(mut self: Box<Self>) -> Result<(), BoxError> {
        self.subscriber.unsubscribe().await?;
        Ok(self.client.flush().await?)
    }
}
