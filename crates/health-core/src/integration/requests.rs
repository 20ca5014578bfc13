//! Tracks the application's requests: a middleware counts them, and the shutdown waits for them.

use std::time::{Duration, Instant};

use tokio::sync::watch;

use crate::health::Health;

/// Counts a request as in flight until it is dropped.
#[derive(Debug)]
#[must_use = "dropping the guard finishes the request"]
pub struct RequestGuard {
    _receiver: Option<watch::Receiver<()>>,
}

impl RequestGuard {
    /// Begins a request on this node. After [`Health::close_streams`] it is not counted, so that
    /// overlapping requests cannot prolong the wait.
    pub fn new(health: &Health) -> Self {
        let shared = health.shared();
        let is_late = *shared.streams_closed.borrow();
        Self {
            _receiver: (!is_late).then(|| shared.requests.subscribe()),
        }
    }
}

/// An HTTP response extension that marks the response of a health endpoint or a refusal during the
/// startup, so that a middleware can tell them from the application's responses.
#[derive(Clone, Copy, Debug)]
pub struct HealthResponse;

/// Completes when a server must stop taking requests. `health-shutdown` implements it for the
/// servers of `health-http` that own their connections.
pub trait ServerStop: Future<Output = ()> + Send + Unpin + 'static {
    /// When the time for the requests ends, or `None` until the shutdown waits for them.
    fn deadline(&self) -> Option<Instant>;

    /// Records for how long the server has now been waiting only for silent clients.
    fn record_silence(&self, silence: Duration);

    /// Adds a note to the server's step in the report.
    fn record_note(&self, note: &str);
}

/// Waits until each counted [`RequestGuard`] is dropped. Cancel safe.
pub async fn requests_finished(health: &Health) {
    health.shared().requests.closed().await;
}
