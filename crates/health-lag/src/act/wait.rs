//! Waits for samples, and explains why a wait lasts or fails.

use std::sync::Arc;
use std::time::Duration;

use health_core::integration::util::debug_as_sentence;
use health_core::model::Lifecycle;
use tokio::time::timeout;

use crate::measure::guarantee::Unprovable;
use crate::monitor::shared::Shared;
use crate::monitor::status::FollowerStatus;

/// The shortest interval at which callers can have a source polled.
pub(crate) const FASTEST_POLL: Duration = Duration::from_millis(10);
/// Changes other than samples, such as a shutdown, are noticed within this time.
const RECHECK: Duration = Duration::from_millis(50);

/// Calls `is_done` now and after each sample, until it returns true or fails. Cancel safe.
pub(crate) async fn wait_until(
    shared: &Shared,
    mut is_done: impl FnMut(Lifecycle) -> Result<bool, WaitError>,
) -> Result<(), WaitError> {
    loop {
        // Created first, so that no sample is missed.
        let sampled = shared.sampled.notified();
        let lifecycle = shared.health.upgrade().map(|health| health.lifecycle());
        if is_done(lifecycle.unwrap_or(Lifecycle::Stopped))? {
            return Ok(());
        }
        let _ = timeout(RECHECK, sampled).await;
    }
}

/// The error of [`Throttle::ready`](crate::Throttle::ready) and
/// [`Follower::wait_for`](crate::Follower::wait_for).
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WaitError {
    /// The wait timed out; the text says what it was waiting for. The call can be repeated.
    #[error("timed out waiting for replication: {0}")]
    Timeout(String),
    /// The follower is not expected to reach the position; the text says why. Read from the leader.
    #[error("the follower is unavailable: {0}")]
    Unavailable(String),
    /// A source reports this [permanent](crate::SourceError::permanent) error.
    #[error("{0}")]
    Source(String),
    /// The source of a follower cannot prove its lag.
    #[error(transparent)]
    Unprovable(#[from] UnprovableLag),
    /// The follower of this name is no longer registered.
    #[error("the follower `{0}` is no longer registered")]
    Unregistered(Arc<str>),
    /// The follower of this name has only a lag, or its samples are not
    /// [waitable](crate::Sample::waitable()).
    #[error("the source of `{0}` does not report which writes are applied; use another source")]
    NoPositions(Arc<str>),
    /// The node is shutting down, or its last `Health` was dropped.
    #[error("the node is shutting down, or its last `Health` was dropped")]
    Shutdown,
}

debug_as_sentence!(WaitError);

/// The error of acting on a follower whose source cannot prove its lag.
///
/// Either the source reports only a lower bound, or it proves only that the log is confirmed, like
/// a PostgreSQL slot without its subscriber. The throttle fails with this error in the first case,
/// and `wait_for` in the second. Read routing fails in both, but only if the selection has no other
/// follower. The message names the remedy.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("the source of `{follower}` cannot prove its lag{reason}")]
#[non_exhaustive]
pub struct UnprovableLag {
    /// The name of the follower.
    pub follower: Arc<str>,
    reason: &'static str,
}

impl UnprovableLag {
    pub(crate) fn new(status: &FollowerStatus, reason: Unprovable) -> Self {
        let reason = match reason {
            Unprovable::LowerBound => {
                "; use a source that reads the primary and the applied position, \
                 or exclude the follower"
            }
            Unprovable::Log => {
                ", only that the log is confirmed; name its database with \
                 `PostgresSlots::subscriber`, or else exclude the follower from reads and \
                 wait with `wait_for_confirmed`"
            }
        };
        Self {
            follower: Arc::clone(&status.follower),
            reason,
        }
    }
}

debug_as_sentence!(UnprovableLag);
