//! The stream of a node's events.

use std::sync::{Arc, Weak};

use tokio::sync::broadcast::{Receiver, error::RecvError};

use crate::driver::Shared;
use crate::model::event::{Event, EventKind};

/// A receiver of the events of a node, from the call of
/// [`Health::subscribe`](crate::Health::subscribe) on.
#[derive(Debug)]
pub struct Subscription {
    events: Receiver<Arc<Event>>,
    shared: Weak<Shared>,
    /// The number of the last event that was received or missed.
    last: u64,
}

impl Subscription {
    pub(crate) fn new(shared: &Arc<Shared>) -> Self {
        let (events, last) = shared.subscribe();
        Self {
            events,
            shared: Arc::downgrade(shared),
            last,
        }
    }

    /// Waits for the next event. Returns `None` after the `Health` and its reporters were dropped.
    /// Cancel safe.
    ///
    /// A subscriber that is more than 256 events behind loses the oldest ones, and receives
    /// [`EventKind::Missed`] in their place.
    pub async fn next(&mut self) -> Option<Arc<Event>> {
        match self.events.recv().await {
            Ok(event) => {
                self.last = event.seq;
                Some(event)
            }
            Err(RecvError::Closed) => None,
            Err(RecvError::Lagged(count)) => {
                self.last += count;
                let report = self.shared.upgrade()?.report();
                Some(Arc::new(Event {
                    seq: self.last,
                    at: report.at,
                    kind: EventKind::Missed { count, report },
                }))
            }
        }
    }
}
