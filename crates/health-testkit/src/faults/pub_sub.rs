//! A message broker in memory, with injected faults.

use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use health_checks::distributed::{Messages, PubSub};
use health_core::BoxError;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};

use super::{Fault, Faults, corrupt, failure};

/// A message broker in memory, with faults. Clones share all state.
///
/// | fault | publish | subscribe |
/// |---|---|---|
/// | `Drop` | the message is lost | no message ever arrives |
/// | `Delay` | the message and those after it arrive after the delay | subscribing takes this long |
/// | `Corrupt` | the message arrives changed | all messages arrive changed |
/// | `Duplicate` | the message arrives twice | all messages arrive twice |
/// | `Fail`, `Hang`, `Panic` | the call does that | the call does that |
/// | `HangAfter` | the message arrives, but the call never returns | as `Hang` |
#[derive(Clone, Debug, Default)]
pub struct FaultyPubSub {
    subscribers: Arc<Mutex<Vec<Subscriber>>>,
    on_publish: Faults,
    on_subscribe: Faults,
}

#[derive(Debug)]
struct Subscriber {
    topic: String,
    sender: UnboundedSender<QueuedMessage>,
}

#[derive(Clone, Debug)]
struct QueuedMessage {
    bytes: Vec<u8>,
    due: Option<Instant>,
}

impl FaultyPubSub {
    /// The faults of [`publish`](PubSub::publish).
    pub fn on_publish(&self) -> &Faults {
        &self.on_publish
    }

    /// The faults of [`subscribe`](PubSub::subscribe).
    pub fn on_subscribe(&self) -> &Faults {
        &self.on_subscribe
    }

    /// How many subscriptions there are.
    pub fn subscriptions(&self) -> usize {
        self.subscribers().len()
    }

    /// Locks the subscribers, and removes those whose subscription was dropped.
    fn subscribers(&self) -> MutexGuard<'_, Vec<Subscriber>> {
        let subscribers = self.subscribers.lock();
        let mut subscribers = subscribers.unwrap_or_else(PoisonError::into_inner);
        subscribers.retain(|subscriber| !subscriber.sender.is_closed());
        subscribers
    }

    fn send(&self, topic: &str, bytes: &[u8], delay: Option<Duration>) {
        let due = delay.and_then(|delay| Instant::now().checked_add(delay));
        let bytes = bytes.to_vec();
        let sent = QueuedMessage { bytes, due };
        for subscriber in self.subscribers().iter() {
            if subscriber.topic == topic {
                // Fails if the subscription has just ended.
                let _ = subscriber.sender.send(sent.clone());
            }
        }
    }
}

#[async_trait]
impl PubSub for FaultyPubSub {
    async fn subscribe(&self, topic: &str) -> Result<Box<dyn Messages>, BoxError> {
        let fault = self.on_subscribe.next();
        match fault {
            Fault::Delay(delay) => tokio::time::sleep(delay).await,
            Fault::Fail => return Err(failure("subscribing")),
            Fault::Hang | Fault::HangAfter => pending().await,
            Fault::Panic => panic!("subscribing panicked: injected by the test"),
            Fault::None | Fault::Drop | Fault::Corrupt | Fault::Duplicate => {}
        }
        let (sender, messages) = unbounded_channel();
        let topic = topic.to_owned();
        self.subscribers().push(Subscriber { topic, sender });
        Ok(Box::new(Subscription {
            messages,
            fault,
            waiting: None,
            duplicate: None,
        }))
    }

    async fn publish(&self, topic: &str, message: &[u8]) -> Result<(), BoxError> {
        match self.on_publish.next() {
            Fault::None => self.send(topic, message, None),
            Fault::Drop => {}
            Fault::Delay(delay) => self.send(topic, message, Some(delay)),
            Fault::Corrupt => self.send(topic, &corrupt(message), None),
            Fault::Duplicate => {
                self.send(topic, message, None);
                self.send(topic, message, None);
            }
            Fault::Fail => return Err(failure("publishing")),
            Fault::Hang => pending().await,
            Fault::HangAfter => {
                self.send(topic, message, None);
                pending::<()>().await;
            }
            Fault::Panic => panic!("publishing panicked: injected by the test"),
        }
        Ok(())
    }
}

struct Subscription {
    messages: UnboundedReceiver<QueuedMessage>,
    fault: Fault,
    /// A message that was received, but is not due yet.
    waiting: Option<QueuedMessage>,
    /// The duplicate that the next call returns.
    duplicate: Option<Vec<u8>>,
}

#[async_trait]
impl Messages for Subscription {
    async fn next(&mut self) -> Result<Option<Vec<u8>>, BoxError> {
        if let Some(bytes) = self.duplicate.take() {
            return Ok(Some(bytes));
        }
        loop {
            if self.waiting.is_none() {
                self.waiting = self.messages.recv().await;
            }
            let Some(sent) = &self.waiting else {
                return Ok(None);
            };
            if let Some(due) = sent.due {
                sleep_until(due).await;
            }
            let bytes = sent.bytes.clone();
            self.waiting = None;
            match self.fault {
                Fault::Drop => {}
                Fault::Corrupt => return Ok(Some(corrupt(&bytes))),
                Fault::Duplicate => {
                    self.duplicate = Some(bytes.clone());
                    return Ok(Some(bytes));
                }
                _ => return Ok(Some(bytes)),
            }
        }
    }
}
