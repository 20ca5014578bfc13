//! The stream of events of a monitor.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use crate::alert::Alert;
use crate::alert::level::FollowerState;
use crate::convert::seconds;

/// How many events a subscriber may be behind before it loses the oldest.
pub(crate) const CAPACITY: usize = 256;

/// A follower changed its state.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Transition {
    /// The name of the follower.
    pub follower: Arc<str>,
    /// When it happened, since the monitor was created.
    #[serde(serialize_with = "seconds", rename = "at_seconds")]
    pub at: Duration,
    /// The state before.
    pub from: FollowerState,
    /// The state after.
    pub to: FollowerState,
}

/// An event of a monitor.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
#[non_exhaustive]
pub enum LagEvent {
    /// A follower changed its state.
    Transition(Arc<Transition>),
    /// The subscriber was too slow, and has lost the oldest events.
    Missed {
        /// The number of lost events.
        count: u64,
    },
    /// An alert changed. In JSON, `event` is that of the alert, such as `firing`.
    #[serde(untagged)]
    Alert(Arc<Alert>),
}

/// A stream of events, from [`LagMonitor::subscribe`](crate::LagMonitor::subscribe).
#[derive(Debug)]
pub struct LagSubscription(pub(crate) Receiver<LagEvent>);

impl LagSubscription {
    /// Waits for the next event; `None` once the monitor and its node are dropped. Cancel safe.
    pub async fn next(&mut self) -> Option<LagEvent> {
        match self.0.recv().await {
            Ok(event) => Some(event),
            Err(RecvError::Closed) => None,
            Err(RecvError::Lagged(count)) => Some(LagEvent::Missed { count }),
        }
    }
}
