//! Waits until a follower has applied a position.

use std::hash::{Hash, Hasher};
use std::time::{Duration, Instant};

use health_core::integration::util::lock;
use health_core::model::Lifecycle;
use serde::{Deserialize, Serialize};

use crate::act::wait::{FASTEST_POLL, UnprovableLag, WaitError, wait_until};
use crate::alert::level::Condition;
use crate::clock;
use crate::measure::guarantee::Waitable;
use crate::monitor::follower::{Follower, Snapshot};
use crate::monitor::status::FollowerStatus;

/// Calls keep waiting for a follower whose problem has lasted less than this.
const GRACE: Duration = Duration::from_secs(2);
/// The poll interval while calls fail at once, so that they notice a recovery soon.
const RECOVERY_POLL: Duration = Duration::from_millis(100);

/// A position in a leader's log, for [`Follower::wait_for`]. It can be serialized, for example into
/// a session.
///
/// A plain `u64` converts into a position in the follower's current epoch.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Position {
    offset: u64,
    epoch: Option<u64>,
    #[serde(skip)]
    read_at: Option<Instant>,
}

impl Position {
    /// Creates a position from an offset in the unit of
    /// [`Sample::applied`](crate::Sample::applied), and the epoch in which it was written. With the
    /// epoch, [`Follower::wait_for`] notices a failover that may have lost the write.
    pub fn new(offset: u64, epoch: u64) -> Self {
        Self {
            epoch: Some(epoch),
            ..offset.into()
        }
    }

    /// Sets when the position was read, for a leader whose offsets can start again within an epoch.
    /// Only a later sample then proves the position. Without this time, the start of the wait
    /// counts.
    #[doc(hidden)]
    #[must_use]
    pub fn read_at(mut self, at: Instant) -> Self {
        self.read_at = Some(at);
        self
    }

    /// Returns the offset in the leader's log.
    pub fn offset(self) -> u64 {
        self.offset
    }

    /// Returns the epoch, or `None` if the position was converted from a plain `u64`.
    pub fn epoch(self) -> Option<u64> {
        self.epoch
    }
}

impl From<u64> for Position {
    fn from(offset: u64) -> Self {
        Self {
            offset,
            epoch: None,
            read_at: None,
        }
    }
}

impl PartialEq for Position {
    fn eq(&self, other: &Self) -> bool {
        self.offset == other.offset && self.epoch == other.epoch
    }
}

impl Eq for Position {}

impl Hash for Position {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.offset, self.epoch).hash(state);
    }
}

/// What a call waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// A read from the follower sees all writes up to the position.
    Readable,
    /// The follower has confirmed the log up to the position.
    Confirmed,
}

impl Follower {
    /// Waits until the follower has applied `position`, so that a read from it sees that write.
    ///
    /// While any call waits, the source is polled every 10 ms. On PostgreSQL,
    /// `health_postgres::lag::write_position` returns the position of a write.
    ///
    /// # Errors
    ///
    /// After an error, read from the leader. The call keeps working while the node drains.
    ///
    /// - [`WaitError::Timeout`] with the reason.
    /// - [`WaitError::Unavailable`], as soon as further waiting is futile:
    ///   - The leader no longer lists the follower.
    ///   - The follower is in another epoch than `position`, so a failover may have lost the write.
    ///   - The source has failed, and the last sample is at least 2 s old. A poll that hangs counts
    ///     as failed only once it has timed out.
    ///   - The follower has [no data](crate::Condition::NoData), or has been ahead of its leader
    ///     for 2 s.
    ///   - The follower has not reached `position`, and is stopped or stalled.
    ///   - The follower has not reached `position`, and has applied nothing for as long as
    ///     `timeout`. A pause of under 2 s is tolerated even if `timeout` is shorter. By default, a
    ///     pause of 10 s ends the wait even if `timeout` is longer.
    /// - [`WaitError::Unprovable`] if the source proves only that the log is confirmed, like a
    ///   PostgreSQL slot without its subscriber.
    /// - [`WaitError::NoPositions`] if the source cannot show which writes are applied, like that
    ///   of a physical slot, or of a MySQL replica without its primary.
    /// - Another error if the follower is unregistered, or if the node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// use std::time::Duration;
    /// use health_lag::{LagMonitor, Sample};
    ///
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let health = health_core::Health::new();
    /// let follower = LagMonitor::new(&health)?.register_follower("search-index")?;
    /// follower.push(Sample::new(720, 700))?;
    ///
    /// let timeout = Duration::from_millis(50);
    /// follower.wait_for(700, timeout).await?;
    /// assert!(follower.wait_for(701, timeout).await.is_err());
    /// # Ok(()) }
    /// ```
    pub async fn wait_for(
        &self,
        position: impl Into<Position>,
        timeout: Duration,
    ) -> Result<(), WaitError> {
        self.wait(Goal::Readable, position.into(), timeout).await
    }

    /// Waits until the follower has confirmed the log up to `position`. Use it for the consumer of
    /// a PostgreSQL slot if that consumer is not a database, such as Debezium.
    ///
    /// Unlike [`wait_for`](Self::wait_for), it does not prove that a read sees the write: the
    /// consumer may skip its table, or may not have copied the older rows yet.
    ///
    /// # Errors
    ///
    /// Fails like `wait_for`, but never with [`WaitError::Unprovable`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn wait_for_confirmed(
        &self,
        position: impl Into<Position>,
        timeout: Duration,
    ) -> Result<(), WaitError> {
        self.wait(Goal::Confirmed, position.into(), timeout).await
    }

    async fn wait(
        &self,
        goal: Goal,
        mut position: Position,
        timeout: Duration,
    ) -> Result<(), WaitError> {
        let began = clock::instant();
        let mut reason = None;
        let applied = wait_until(&self.shared, |lifecycle| {
            if lifecycle == Lifecycle::Stopped {
                return Err(WaitError::Shutdown);
            }
            reason = self
                .reason_to_wait(goal, &mut position, began, timeout)
                .inspect_err(|_| self.request_poll(RECOVERY_POLL))?;
            if reason.is_some() {
                self.request_poll(FASTEST_POLL);
            }
            Ok(reason.is_none())
        });

        let result = tokio::time::timeout(timeout, applied).await;
        result.unwrap_or_else(|_| Err(WaitError::Timeout(reason.unwrap_or_default())))
    }

    /// Asks the sources of this follower's leader to poll within `interval`.
    fn request_poll(&self, interval: Duration) {
        self.shared
            .request_poll(|leader| self.leader() == Some(leader), interval);
    }

    /// The error while the follower is not registered. While its leader is polled, the follower may
    /// still return.
    fn absence(&self) -> WaitError {
        let sources = lock(&self.shared.sources);
        let mut leaders = sources.iter().map(|source| source.leader.as_str());
        if leaders.any(|leader| self.leader() == Some(leader)) {
            WaitError::Unavailable(format!("{}: its leader does not list it", self.name()))
        } else {
            WaitError::Unregistered(self.name().into())
        }
    }

    /// `None` if the position is applied. A position without an epoch gets that of the last sample.
    fn reason_to_wait(
        &self,
        goal: Goal,
        position: &mut Position,
        began: Instant,
        timeout: Duration,
    ) -> Result<Option<String>, WaitError> {
        let snapshot = self.read_current(Self::snapshot);
        let Snapshot { status, last } = snapshot.ok_or_else(|| self.absence())?;
        let waitable = match goal {
            Goal::Readable => status.guarantee.for_reading(),
            Goal::Confirmed => Ok(Some(status.guarantee.confirmed())),
        };
        let waitable = waitable.map_err(|reason| UnprovableLag::new(&status, reason))?;
        let name = self.name();
        let report_interval = last.map_or_default(|last| last.sample.report_interval);
        let patience = timeout.max(report_interval.saturating_add(GRACE));

        // A follower that does not respond may restart at an earlier position. One that is ahead
        // has diverged.
        let is_trusted = status.source_error.is_none()
            && !status.has(Condition::NoData)
            && !status.has(Condition::FollowerAhead);
        let Some((last, waitable)) = last.zip(waitable).filter(|_| is_trusted) else {
            return wait_if_available(&status, patience, status.to_string());
        };
        let (visible, default_read_at) = match waitable {
            Waitable::Applied => (last.sample.applied, None),
            Waitable::UpTo(visible) => (visible, None),
            Waitable::ReadEarlier(visible) => (visible, Some(began)),
            // The position of a stopped follower may become known again.
            Waitable::Never if status.stopped => {
                return wait_if_available(&status, patience, status.to_string());
            }
            Waitable::Never => return Err(WaitError::NoPositions(status.follower)),
        };

        let wanted = *position.epoch.get_or_insert(last.sample.epoch);
        let actual = last.sample.epoch;
        if wanted != actual {
            return Err(WaitError::Unavailable(format!(
                "{name} is in epoch {actual}, but the position is from epoch {wanted}"
            )));
        }

        let wanted = position.offset;
        if visible >= wanted {
            let read_at = position.read_at.or(default_read_at);
            let read_at = read_at.and_then(|at| at.checked_duration_since(self.shared.origin));
            let is_outdated = last.started < read_at;
            return Ok(is_outdated.then(|| format!("{name} has not been polled since the write")));
        }

        let state = status.explain();
        let reason = format!("{name} has applied {visible} of {wanted}; {state}");
        wait_if_available(&status, patience, reason)
    }
}

/// Returns `reason` as the reason to wait, or as an error if waiting is futile.
fn wait_if_available(
    status: &FollowerStatus,
    patience: Duration,
    reason: String,
) -> Result<Option<String>, WaitError> {
    if is_unavailable(status, patience) {
        Err(WaitError::Unavailable(reason))
    } else {
        Ok(Some(reason))
    }
}

/// Whether the follower is unlikely to apply anything soon. A pause shorter than `patience` is
/// tolerated.
fn is_unavailable(status: &FollowerStatus, patience: Duration) -> bool {
    // Only samples show a standstill; the time since the last one does not.
    let no_progress = status.no_progress.unwrap_or_default();
    let standstill = no_progress.saturating_sub(status.silence);
    status.has(Condition::Stalled)
        || status.is_stuck
        || status.has(Condition::NoData)
        || (status.has(Condition::FollowerAhead) && status.lasted >= GRACE)
        || (status.source_error.is_some() && status.silence >= GRACE)
        || standstill >= patience
}
