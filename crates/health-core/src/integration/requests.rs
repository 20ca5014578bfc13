//! Tracks the application's requests: a middleware counts them, and the shutdown waits for them.

use tokio::sync::watch;

use crate::health::Health;

/// Counts a request as in flight until it is dropped.
#[derive(Debug)]
#[must_use = "dropping the guard finishes the request"]
pub struct RequestGuard {
    _receiver: watch::Receiver<()>,
}

impl RequestGuard {
    /// Begins a request on this node.
    pub fn new(health: &Health) -> Self {
        Self {
            _receiver: health.shared().requests.subscribe(),
        }
    }
}

/// Waits until the node has no [`RequestGuard`]. Cancel safe.
pub async fn requests_finished(health: &Health) {
    health.shared().requests.closed().await;
}
