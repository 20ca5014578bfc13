//! Lets a source for a single replica say that it is waiting for the leader, so that a timeout
//! names the right server.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::measure::source::SourceError;

tokio::task_local! {
    static CURRENT: LeaderQuery;
}

/// Whether a poll is within [`query_leader`].
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaderQuery(Arc<AtomicBool>);

impl LeaderQuery {
    /// Awaits a poll, and tracks its queries.
    pub(crate) async fn track<F: Future>(self, poll: F) -> F::Output {
        CURRENT.scope(self, poll).await
    }

    pub(crate) fn is_running(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    fn set_running(is_running: bool) {
        // A source can also be polled without a monitor.
        let _ = CURRENT.try_with(|query| query.0.store(is_running, Ordering::Relaxed));
    }
}

/// Awaits a query that the source of the single replica `follower` sends to the leader. If the
/// query fails, or the poll times out meanwhile, the check and the log name the leader instead of
/// the replica.
///
/// # Errors
///
/// Returns the error of the query, with `the primary of NAME: ` before its message.
#[doc(hidden)]
pub async fn query_leader<T>(
    follower: &str,
    query: impl Future<Output = Result<T, SourceError>>,
) -> Result<T, SourceError> {
    LeaderQuery::set_running(true);
    let result = query.await;
    LeaderQuery::set_running(false);
    result.map_err(|error| error.of_primary_of(follower))
}
