//! A follower: its registration, its samples and its status.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_core::integration::Redaction;

use crate::alert::ActiveAlert;
use crate::measure::position::Leader;
use crate::measure::sample::{Sample, SampleError, lag_from_seconds};
use crate::measure::source::{SourceError, short_message};
use crate::monitor::shared::{FollowerEntry, RegisteredState, Shared, lock};
use crate::monitor::status::FollowerStatus;
use crate::monitor::tracker::{FollowerTracker, LastSample, Measurement, PollTiming};
use crate::predict::forecast::Forecast;

/// The longest name of a follower or leader, in bytes.
const MAX_NAME: usize = 60;

/// The names of a follower and its leader.
///
/// # Examples
///
/// ```
/// use health_lag::{FollowerSpec, LagMonitor};
///
/// # let health = health_core::Health::new();
/// let monitor = LagMonitor::new(&health)?;
/// let one = monitor.follower(FollowerSpec::new("standby-1").of("primary"))?;
/// let two = monitor.follower(FollowerSpec::new("standby-2").of("primary"))?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a spec does nothing until it is registered"]
pub struct FollowerSpec {
    pub(crate) name: Arc<str>,
    pub(crate) leader: Option<Arc<str>>,
}

impl FollowerSpec {
    /// A follower of this name, unique in its monitor: 1 to 60 of `a-z A-Z 0-9 - _ . :`.
    pub fn new(name: impl AsRef<str>) -> Self {
        Self {
            name: Arc::from(name.as_ref()),
            leader: None,
        }
    }

    /// The name of its leader. Followers of one leader share the history of its positions, so that the
    /// lag of a new follower is known at its first sample.
    pub fn of(mut self, leader: impl AsRef<str>) -> Self {
        self.leader = Some(Arc::from(leader.as_ref()));
        self
    }

    pub(crate) fn validated(self, redaction: &Redaction) -> Result<Self, RegisterFollowerError> {
        for name in [Some(&self.name), self.leader.as_ref()]
            .into_iter()
            .flatten()
        {
            if name.is_empty() || name.len() > MAX_NAME || !name.chars().all(is_allowed) {
                let start = redaction.text(name).chars().take(MAX_NAME).collect();
                return Err(RegisterFollowerError::Name(start));
            }
        }
        Ok(self)
    }
}

/// Whether a name may have this character.
fn is_allowed(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '-' | '_' | '.' | ':')
}

/// The name with allowed characters only, and not too long.
pub(crate) fn valid_name(name: &str) -> String {
    let chars = name.chars().map(|c| if is_allowed(c) { c } else { '_' });
    chars.take(MAX_NAME).collect()
}

impl From<&str> for FollowerSpec {
    fn from(name: &str) -> Self {
        Self::new(name)
    }
}

/// Why a follower is not registered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RegisterFollowerError {
    /// The name of the follower or its leader is invalid.
    #[error("{0:?} is not a valid name; use 1 to {MAX_NAME} of a-z A-Z 0-9 - _ . :")]
    Name(String),
    /// A follower of this name is registered.
    #[error("a follower `{0}` is registered already; unregister it first, or choose another name")]
    Taken(String),
    /// The monitor has 100,000 followers.
    #[error("the monitor has 100000 followers, which is the maximum; unregister some")]
    Full,
}

/// The status of a follower, and the sample that it is based on.
pub(crate) struct Snapshot {
    pub(crate) status: FollowerStatus,
    pub(crate) last: Option<LastSample>,
    /// How long ago the positions may have been read.
    pub(crate) age: Duration,
}

/// A follower of a [`LagMonitor`](crate::LagMonitor). Cheap to clone; all clones are the same follower. Dropping it does
/// not unregister the follower, which then has no data.
#[derive(Clone, Debug)]
pub struct Follower {
    pub(crate) shared: Arc<Shared>,
    entry: Arc<FollowerEntry>,
}

impl Follower {
    pub(crate) fn new(shared: Arc<Shared>, entry: Arc<FollowerEntry>) -> Self {
        Self { shared, entry }
    }

    /// The name of the follower.
    pub fn name(&self) -> &str {
        &self.entry.name
    }

    /// The name of its leader, if it was registered with one.
    pub fn leader(&self) -> Option<&str> {
        self.entry.leader.as_deref()
    }

    /// Adds a sample with the current positions. Read the position of the follower before that of
    /// the leader. Otherwise the follower may seem to be ahead.
    ///
    /// # Errors
    ///
    /// [`SampleError::Unregistered`] if the follower is no longer registered.
    pub fn push(&self, sample: Sample) -> Result<(), SampleError> {
        self.observe(None, &Measurement::Positions(sample))
    }

    /// Like [`push`](Self::push), at the given time.
    ///
    /// # Errors
    ///
    /// As [`push`](Self::push), and [`SampleError::OutOfOrder`] if `at` is not later than the
    /// previous sample.
    pub fn push_at(&self, at: Duration, sample: Sample) -> Result<(), SampleError> {
        self.observe(Some(at), &Measurement::Positions(sample))
    }

    /// Adds the current lag, as measured elsewhere, and the number of entries that are not applied
    /// yet. Use it for a follower whose positions are not known.
    ///
    /// # Errors
    ///
    /// As [`push`](Self::push), and [`SampleError::InvalidLag`] if the lag is negative or not finite.
    pub fn push_lag(&self, lag_seconds: f64, entries: u64) -> Result<(), SampleError> {
        self.observe_lag(None, lag_seconds, entries)
    }

    /// Like [`push_lag`](Self::push_lag), at the given time.
    ///
    /// # Errors
    ///
    /// As [`push_lag`](Self::push_lag), and [`SampleError::OutOfOrder`] if `at` is not later than
    /// the previous sample.
    pub fn push_lag_at(
        &self,
        at: Duration,
        lag_seconds: f64,
        entries: u64,
    ) -> Result<(), SampleError> {
        self.observe_lag(Some(at), lag_seconds, entries)
    }

    fn observe_lag(
        &self,
        at: Option<Duration>,
        lag_seconds: f64,
        entries: u64,
    ) -> Result<(), SampleError> {
        match lag_from_seconds(lag_seconds) {
            Ok(lag) => self.observe(at, &Measurement::Lag { lag, entries }),
            Err(error) => {
                if let Some(RegisteredState { tracker, .. }) = &mut *lock(&self.entry.state) {
                    tracker.refused += 1;
                    self.shared.refused.fetch_add(1, Ordering::Relaxed);
                }
                Err(error)
            }
        }
    }

    fn observe(&self, at: Option<Duration>, measurement: &Measurement) -> Result<(), SampleError> {
        let mut state = lock(&self.entry.state);
        let Some(RegisteredState { tracker, leader }) = &mut *state else {
            return Err(SampleError::Unregistered);
        };
        let at = at.unwrap_or_else(|| {
            // Two samples may fall within one tick of the clock.
            let next = tracker.last.map(|last| last.at + Duration::from_nanos(1));
            self.shared.now().max(next.unwrap_or_default())
        });
        let observed = tracker.observe(at, measurement, &mut lock(leader), &self.entry.policy);
        let counter = match observed {
            Ok(_) => &self.shared.samples,
            Err(_) => &self.shared.refused,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        self.shared.report(&self.entry, tracker, &observed?, at);
        drop(state);
        self.shared.sampled.notify_waiters();
        Ok(())
    }

    /// Reports why there is no sample now. Until its next sample the follower is at least degraded.
    /// Credentials are removed, and the first 256 bytes of the message are kept.
    ///
    /// # Examples
    ///
    /// ```
    /// use health_lag::{LagMonitor, SourceError};
    ///
    /// # let health = health_core::Health::new();
    /// let monitor = LagMonitor::new(&health)?;
    /// let follower = monitor.follower("standby-1")?;
    /// follower.failed(&SourceError::new("the log is locked; see which process holds it"));
    /// assert_eq!(
    ///     follower.status().unwrap().explain(),
    ///     "no sample yet (the log is locked; see which process holds it)"
    /// );
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn failed(&self, error: &SourceError) {
        if let Some(RegisteredState { tracker, .. }) = &mut *lock(&self.entry.state) {
            tracker.source_error = Some(short_message(&self.shared.redaction, error.message()));
        }
    }

    pub(crate) fn describe_poll(&self, timing: PollTiming, remark: Option<&str>) {
        if let Some(RegisteredState { tracker, .. }) = &mut *lock(&self.entry.state) {
            tracker.poll = timing;
            tracker.remark = remark.map(|it| short_message(&self.shared.redaction, it));
        }
    }

    pub(crate) fn set_history(&self, history: Arc<Mutex<Leader>>) {
        if let Some(state) = &mut *lock(&self.entry.state) {
            state.leader = history;
        }
    }

    pub(crate) fn is_registered(&self) -> bool {
        lock(&self.entry.state).is_some()
    }

    /// The status now; `None` if the follower is no longer registered.
    pub fn status(&self) -> Option<FollowerStatus> {
        self.status_at(self.shared.now())
    }

    /// Like [`status`](Self::status), at the given time.
    pub fn status_at(&self, now: Duration) -> Option<FollowerStatus> {
        self.inspect_at(now, |tracker| self.entry.status(tracker, now))
    }

    /// `None` if the follower is no longer registered.
    pub(crate) fn snapshot(&self) -> Option<Snapshot> {
        let now = self.shared.now();
        self.inspect_at(now, |tracker| {
            let status = self.entry.status(tracker, now);
            let last = tracker.last;
            let uncertainty = last.map_or(Duration::ZERO, |it| it.uncertainty);
            let age = uncertainty.saturating_add(status.silence + tracker.poll.latency);
            Snapshot { status, last, age }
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

    /// The lag after `horizon` from the last sample on, if the current pace continues; `None` if
    /// the lag is not known.
    pub fn forecast(&self, horizon: Duration) -> Option<Forecast> {
        let state = lock(&self.entry.state);
        Some(state.as_ref()?.tracker.trend()?.forecast(horizon))
    }

    pub(crate) fn active_alerts(&self, now: Duration) -> Vec<ActiveAlert> {
        let active = self.inspect_at(now, |tracker| {
            let alerts = tracker.active_alerts();
            let alert = |(kind, since, firing, level)| ActiveAlert {
                follower: Arc::clone(&self.entry.name),
                kind,
                firing,
                level,
                lasted: now.saturating_sub(since),
            };
            alerts.map(alert).collect()
        });
        active.unwrap_or_default()
    }

    /// Removes the follower from its monitor, and resolves its alerts. This retires a lost follower. A polled
    /// follower returns if its source names it, or if it is [expected](crate::Poller::expect).
    pub fn unregister(&self) {
        self.unregister_at(self.shared.now());
    }

    /// Like [`unregister`](Self::unregister), at the given time.
    pub fn unregister_at(&self, now: Duration) {
        self.shared.unregister(&self.entry, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_validated() {
        for (name, allowed) in [
            ("standby-1", true),
            ("10.0.0.7:5432", true),
            ("", false),
            ("a b", false),
            ("é", false),
            (&"x".repeat(60), true),
            (&"x".repeat(61), false),
        ] {
            assert_eq!(
                FollowerSpec::new(name)
                    .validated(&Redaction::default())
                    .is_ok(),
                allowed,
                "{name}"
            );
            let with_leader = FollowerSpec::new("a").of(name);
            assert_eq!(
                with_leader.validated(&Redaction::default()).is_ok(),
                allowed,
                "{name}"
            );
        }
    }

    #[test]
    fn names_are_made_valid() {
        for (name, expected) in [
            ("10.0.0.7:6379", "10.0.0.7:6379"),
            ("[::1]:6379", "_::1_:6379"),
            ("my standby", "my_standby"),
            ("é", "_"),
            (&"x".repeat(99), &"x".repeat(60)),
        ] {
            assert_eq!(valid_name(name), expected);
        }
    }
}
