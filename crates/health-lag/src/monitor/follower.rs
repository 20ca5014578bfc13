//! A follower: its registration, its samples and its status.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_core::integration::util::lock;

use crate::error::LagError;
use crate::measure::position::{Leader, Started};
use crate::measure::sample::{Observation, Sample};
use crate::measure::source::{SourceError, short_message};
use crate::monitor::shared::{FollowerEntry, RegisteredState, Shared};
use crate::monitor::status::FollowerStatus;
use crate::monitor::tracker::{FollowerTracker, Measurement, PollTiming};
use crate::predict::forecast::Forecast;

/// The status of a follower, and the sample that it is based on.
pub(crate) struct Snapshot {
    pub(crate) status: FollowerStatus,
    pub(crate) last: Option<Observation>,
}

/// A handle on one follower of a [`LagMonitor`](crate::LagMonitor). Use it to push samples, to read
/// the status, or to [wait for a write](Self::wait_for).
///
/// Clones are cheap and refer to the same follower. Dropping a handle does not
/// [unregister](Self::unregister) the follower, so a follower that gets no more samples raises an
/// alert.
///
/// A polled follower is unregistered while its source does not list it. A handle has no status
/// meanwhile, and works again when the follower returns.
#[derive(Clone, Debug)]
pub struct Follower {
    pub(crate) shared: Arc<Shared>,
    entry: Arc<FollowerEntry>,
}

impl Follower {
    pub(crate) fn new(shared: Arc<Shared>, entry: Arc<FollowerEntry>) -> Self {
        Self { shared, entry }
    }

    /// Returns the name of the follower, including the poller's prefix. If
    /// [several sources](crate::LagMonitor::poll) list that name, it may end with the number of its
    /// source.
    pub fn name(&self) -> &str {
        &self.entry.name
    }

    /// Returns the name of the leader, if the follower was registered with one.
    pub fn leader(&self) -> Option<&str> {
        self.entry.leader.as_deref()
    }

    /// Records the current positions of the follower and its leader. Call it regularly, even while
    /// they do not change.
    ///
    /// Read the follower's position before the leader's; otherwise the follower may seem to be
    /// ahead. If you route reads or throttle writes, also say when the reading
    /// [started](Sample::started()).
    ///
    /// # Errors
    ///
    /// Returns [`LagError::Unregistered`] if the follower is no longer registered.
    pub fn push(&self, sample: Sample) -> Result<(), LagError> {
        self.push_at(self.shared.now(), sample)
    }

    pub(crate) fn push_at(&self, at: Duration, sample: Sample) -> Result<(), LagError> {
        self.observe(at, &Measurement::Positions(sample))
    }

    /// Records a lag that was measured elsewhere, and the number of entries that are not applied
    /// yet. Use it for a follower whose positions are unknown.
    ///
    /// The measurement may be as old as the previous push, so the time since then adds to the
    /// [proven bound](FollowerStatus::lag_at_most).
    ///
    /// # Errors
    ///
    /// Returns [`LagError::Unregistered`] if the follower is no longer registered.
    pub fn push_lag(&self, lag: Duration, entries: u64) -> Result<(), LagError> {
        self.observe(self.shared.now(), &Measurement::Lag { lag, entries })
    }

    fn observe(&self, at: Duration, measurement: &Measurement) -> Result<(), LagError> {
        let mut state = lock(&self.entry.state);
        let Some(RegisteredState { tracker, leader }) = &mut *state else {
            return Err(LagError::Unregistered);
        };
        // Two samples may fall within one tick of the clock, or reach the lock out of order.
        let next = tracker.last.map(|last| last.at + Duration::from_nanos(1));
        let at = at.max(next.unwrap_or_default());
        let given = match measurement {
            Measurement::Positions(sample) => sample.started,
            Measurement::Lag { .. } => None,
        };
        let started = match (given, tracker.poll.started.take(), tracker.last) {
            (Some(time), ..) => {
                let started = time.checked_duration_since(self.shared.origin);
                started.map_or(Started::Unknown, |started| Started::At(started.min(at)))
            }
            (None, Some(poll), _) => Started::At(poll),
            (None, None, Some(last)) => Started::After(last.at),
            (None, None, None) => Started::Unknown,
        };
        let policy = &self.entry.policy;
        let changes = tracker.observe(started, at, measurement, &mut lock(leader), policy);
        self.shared.samples.fetch_add(1, Ordering::Relaxed);
        self.shared.report(&self.entry, tracker, &changes, at);
        drop(state);
        self.shared.sampled.notify_waiters();
        Ok(())
    }

    /// Records why the positions could not be read. Call it instead of [`push`](Self::push), so
    /// that the status and the alerts show the reason.
    ///
    /// The follower is at least degraded until its next sample. The monitor removes credentials
    /// from the message, and keeps its first 256 bytes. It ignores an
    /// [underlying error](SourceError::with_error), so log that yourself, or quote it in the
    /// message.
    ///
    /// # Examples
    ///
    /// ```
    /// use health_lag::{LagMonitor, SourceError};
    ///
    /// # let health = health_core::Health::new();
    /// let monitor = LagMonitor::new(&health)?;
    /// let follower = monitor.register_follower("standby-1")?;
    /// follower.push_error(&SourceError::new("the log is locked"));
    /// assert_eq!(
    ///     follower.status().unwrap().explain(),
    ///     "no sample yet (the log is locked)"
    /// );
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn push_error(&self, error: &SourceError) {
        if let Some(RegisteredState { tracker, .. }) = &mut *lock(&self.entry.state) {
            tracker.source_error = Some(short_message(&self.shared.redaction, error.message()));
        }
    }

    pub(crate) fn describe_poll(&self, timing: PollTiming, remark: Option<&str>) {
        if let Some(RegisteredState { tracker, .. }) = &mut *lock(&self.entry.state) {
            tracker.poll = timing;
            tracker.remark = remark.map(|remark| short_message(&self.shared.redaction, remark));
        }
    }

    pub(crate) fn set_history(&self, history: Arc<Mutex<Leader>>) {
        if let Some(state) = &mut *lock(&self.entry.state) {
            state.leader = history;
        }
    }

    pub(crate) fn has_critical_alert(&self) -> bool {
        let state = lock(&self.entry.state);
        state
            .as_ref()
            .is_some_and(|state| state.tracker.has_critical_alert())
    }

    /// Records that routing has left the follower out. Returns true the first time.
    pub(crate) fn mark_unroutable(&self) -> bool {
        !self.entry.was_unroutable.swap(true, Ordering::Relaxed)
    }

    /// The name without the number of the source.
    pub(crate) fn claimed_name(&self) -> &str {
        self.entry.claimed_name()
    }

    /// Reads this follower, or else the one that has returned under its name and leader.
    pub(crate) fn read_current<R>(&self, read: impl Fn(&Self) -> Option<R>) -> Option<R> {
        read(self).or_else(|| {
            let entry = Arc::clone(lock(&self.shared.registry).followers.get(self.name())?);
            let successor = Self::new(Arc::clone(&self.shared), entry);
            read(&successor).filter(|_| successor.leader() == self.leader())
        })
    }

    /// Returns the current status, or `None` while the follower is not registered.
    pub fn status(&self) -> Option<FollowerStatus> {
        self.read_current(|follower| follower.status_at(self.shared.now()))
    }

    pub(crate) fn status_at(&self, now: Duration) -> Option<FollowerStatus> {
        self.inspect_at(now, |tracker| self.entry.status(tracker, now))
    }

    /// `None` if the follower is no longer registered.
    pub(crate) fn snapshot(&self) -> Option<Snapshot> {
        let now = self.shared.now();
        self.inspect_at(now, |tracker| Snapshot {
            status: self.entry.status(tracker, now),
            last: tracker.last,
        })
    }

    /// Reads the state of the follower as it is at `now`.
    pub(crate) fn inspect_at<R>(
        &self,
        now: Duration,
        inspect: impl FnOnce(&FollowerTracker) -> R,
    ) -> Option<R> {
        let mut state = lock(&self.entry.state);
        let RegisteredState { tracker, .. } = state.as_mut()?;
        let changes = tracker.advance(now, &self.entry.policy);
        self.shared.report(&self.entry, tracker, &changes, now);
        Some(inspect(tracker))
    }

    /// Predicts the lag `horizon` after the last sample, if the current rate continues. Returns
    /// `None` if the lag is unknown.
    ///
    /// Use it to look more or less far ahead than [`FollowerStatus::predicted`] does.
    pub fn forecast(&self, horizon: Duration) -> Option<Forecast> {
        self.read_current(|follower| {
            let state = lock(&follower.entry.state);
            Some(state.as_ref()?.tracker.trend()?.forecast(horizon))
        })
    }

    /// Removes the follower from its monitor, and resolves its alerts. Call it when you retire a
    /// follower whose samples you push. Until then its name stays taken, so in a cluster's job call
    /// it in a `Drop`, because a lost lease drops the job.
    ///
    /// A polled follower returns if its source lists it, or if it is
    /// [expected](crate::Poller::expect_follower).
    pub fn unregister(&self) {
        let mut registry = lock(&self.shared.registry);
        self.shared.remove(&mut registry, &self.entry);
    }
}
