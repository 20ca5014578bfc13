//! Test doubles: a message broker and a key-value store in memory.
//!
//! A check whose result a test sets is in `health_core::testing`. Use this feature in
//! `[dev-dependencies]`.
//!
//! ```
//! use health_checks::distributed::PubSubCheck;
//! use health_checks::testing::MemoryPubSub;
//! use health_core::Health;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let broker = MemoryPubSub::default();
//! let health = Health::new();
//! health.register(PubSubCheck::new(broker.clone()))?;
//! health.start()?;
//! assert!(health.run_now("pub-sub").await?.is_healthy());
//! # Ok(()) }
//! ```

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use health_core::BoxError;
use health_core::integration::util::lock;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::distributed::{KeyValue, Messages, PubSub};

/// An in-memory key-value store for tests. Clones share the values.
#[derive(Clone, Debug, Default)]
pub struct MemoryKeyValue(Arc<Mutex<BTreeMap<String, Vec<u8>>>>);

impl MemoryKeyValue {
    /// Returns all keys in order, so that a test can assert that none is left behind.
    pub fn keys(&self) -> Vec<String> {
        lock(&self.0).keys().cloned().collect()
    }
}

#[async_trait]
impl KeyValue for MemoryKeyValue {
    async fn put(&self, key: &str, value: &[u8]) -> Result<(), BoxError> {
        lock(&self.0).insert(key.to_owned(), value.to_vec());
        Ok(())
    }

    async fn get(&self, key: &str) -> Result<Option<Vec<u8>>, BoxError> {
        Ok(lock(&self.0).get(key).cloned())
    }

    async fn delete(&self, key: &str) -> Result<(), BoxError> {
        lock(&self.0).remove(key);
        Ok(())
    }
}

/// An in-memory message broker for tests. Clones share the subscriptions.
#[derive(Clone, Debug, Default)]
pub struct MemoryPubSub(Arc<Mutex<Vec<Subscriber>>>);

#[derive(Debug)]
struct Subscriber {
    topic: String,
    sender: UnboundedSender<Vec<u8>>,
}

impl MemoryPubSub {
    /// Returns the number of open subscriptions, so that a test can assert that none is left
    /// behind.
    pub fn subscriptions(&self) -> usize {
        self.subscribers().len()
    }

    /// Locks the subscribers, and removes those whose subscription was dropped.
    fn subscribers(&self) -> MutexGuard<'_, Vec<Subscriber>> {
        let mut subscribers = lock(&self.0);
        subscribers.retain(|subscriber| !subscriber.sender.is_closed());
        subscribers
    }
}

#[async_trait]
impl PubSub for MemoryPubSub {
    async fn subscribe(&self, topic: &str) -> Result<Box<dyn Messages>, BoxError> {
        let (sender, receiver) = unbounded_channel();
        let topic = topic.to_owned();
        self.subscribers().push(Subscriber { topic, sender });
        Ok(Box::new(Subscription(receiver)))
    }

    async fn publish(&self, topic: &str, message: &[u8]) -> Result<(), BoxError> {
        for subscriber in self
            .subscribers()
            .iter()
            .filter(|subscriber| subscriber.topic == topic)
        {
            // Fails if the subscription has just ended.
            let _ = subscriber.sender.send(message.to_vec());
        }
        Ok(())
    }
}

struct Subscription(UnboundedReceiver<Vec<u8>>);

#[async_trait]
impl Messages for Subscription {
    async fn next(&mut self) -> Result<Option<Vec<u8>>, BoxError> {
        Ok(self.0.recv().await)
    }
}
