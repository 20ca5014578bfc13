//! The monitor: registers followers, and reads their statuses and alerts.

pub(crate) mod claim;
pub(crate) mod explain;
pub(crate) mod follower;
mod names;
pub(crate) mod shared;
pub(crate) mod statistics;
pub(crate) mod status;
pub(crate) mod tracker;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use health_core::integration::text::trim;
use health_core::integration::util::lock;
use tokio::sync::broadcast::Receiver;

use crate::alert::Alert;
use crate::alert::level::Condition;
use crate::error::LagError;
use crate::measure::sample::Lag;
use crate::monitor::follower::Follower;
use crate::monitor::shared::{FollowerEntry, PolledSource, Shared};
use crate::monitor::statistics::Statistics;
use crate::monitor::status::FollowerStatus;
use crate::name::validate_name;

/// A monitor of the replication lag of any number of followers.
///
/// Create one per node, and then [poll](Self::poll) a source or [register](Self::register_follower)
/// followers and push their positions. Clones are cheap and share the same monitor. The node owns
/// the monitor, so it keeps running when you drop a handle.
///
/// The monitor reads tokio's clock, so a test or a replay can pause and advance the time.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_lag::{LagMonitor, Level, Sample};
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), health_lag::LagError> {
/// let health = health_core::Health::new();
/// let monitor = LagMonitor::new(&health)?;
/// let follower = monitor.register_follower("standby-1")?;
/// for second in 0..60 {
///     // The leader writes 100 entries per second. The follower stops after 10 s.
///     tokio::time::sleep(Duration::from_secs(1)).await;
///     follower.push(Sample::new(100 * second, 100 * second.min(10)))?;
/// }
/// let status = follower.status().unwrap();
/// assert_eq!(status.level, Level::Critical);
/// assert_eq!(status.lag_duration(), Some(Duration::from_secs(49)));
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct LagMonitor {
    pub(crate) shared: Arc<Shared>,
}

impl LagMonitor {
    fn handle(&self, entry: Arc<FollowerEntry>) -> Follower {
        Follower::new(Arc::clone(&self.shared), entry)
    }

    pub(crate) fn sources(&self) -> Vec<PolledSource> {
        lock(&self.shared.sources).clone()
    }

    /// The time since the monitor was created. All its times count from then.
    pub(crate) fn now(&self) -> Duration {
        self.shared.now()
    }

    /// Registers a follower whose positions you [push](Follower::push) yourself. It stays
    /// registered until [`Follower::unregister`] is called.
    ///
    /// The name must be unique in the monitor, and consist of 1 to 60 characters of
    /// `a-z A-Z 0-9 - _ . :`.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid or taken, or if the monitor already has 100,000 followers.
    pub fn register_follower(&self, name: &str) -> Result<Follower, LagError> {
        self.register(name, None, self.now())
    }

    /// Registers a follower of the named leader. Use it when a leader has several followers: they
    /// share the history of its positions, so the lag of a new follower is known from its first
    /// sample.
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`register_follower`](Self::register_follower), and if the
    /// leader's name is invalid.
    pub fn register_follower_of(&self, name: &str, leader: &str) -> Result<Follower, LagError> {
        self.register(name, Some(leader), self.now())
    }

    pub(crate) fn register(
        &self,
        name: &str,
        leader: Option<&str>,
        now: Duration,
    ) -> Result<Follower, LagError> {
        let redaction = &self.shared.redaction;
        let name = validate_name(name, redaction)?;
        let leader = leader
            .map(|leader| validate_name(leader, redaction))
            .transpose()?;
        let mut registry = lock(&self.shared.registry);
        let entry = self.shared.insert(&mut registry, name, leader, None, now)?;
        Ok(self.handle(entry))
    }

    /// Returns the follower with this name, or `None` if it is not registered. Use it to get a
    /// handle on a polled follower, for example to [wait for a write](Follower::wait_for).
    pub fn follower(&self, name: &str) -> Option<Follower> {
        let entry = lock(&self.shared.registry)
            .followers
            .get(trim(name))
            .cloned();
        entry.map(|entry| self.handle(entry))
    }

    /// Returns all registered followers, sorted by name.
    ///
    /// A source's followers are missing until its first poll, so a loop over this list does not
    /// prove that they have caught up. Wait for each [follower](Self::follower) by name instead,
    /// and treat a missing one as behind.
    pub fn followers(&self) -> Vec<Follower> {
        let registry = lock(&self.shared.registry);
        let entries = registry.followers.values().cloned();
        entries.map(|entry| self.handle(entry)).collect()
    }

    /// Returns the current status of each follower, sorted by name. Use it to build a custom
    /// report.
    ///
    /// A source's followers are missing until its first poll, so a loop over this list does not
    /// prove that they have caught up. Wait for each [follower](Self::follower) by name instead,
    /// and treat a missing one as behind.
    pub fn statuses(&self) -> Vec<FollowerStatus> {
        self.statuses_at(self.now())
    }

    pub(crate) fn statuses_at(&self, now: Duration) -> Vec<FollowerStatus> {
        self.followers()
            .iter()
            .filter_map(|follower| follower.status_at(now))
            .collect()
    }

    /// Summarizes all followers: how many are at each level, and the percentiles of their lags.
    pub fn statistics(&self) -> Statistics {
        let now = self.now();
        let followers = self.followers();
        let states = followers.iter().filter_map(|follower| {
            follower.inspect_at(now, |tracker| {
                let state = tracker.state.state();
                let has_data = !state.conditions.contains(Condition::NoData);
                (state, tracker.lag().filter(|_| has_data).map(Lag::duration))
            })
        });
        let statistics = Statistics::count(states);
        Statistics {
            samples: self.shared.samples.load(Ordering::Relaxed),
            level_changes: self.shared.level_changes.load(Ordering::Relaxed),
            alerts_dropped: self.shared.alerts().dropped,
            uptime: now,
            ..statistics
        }
    }

    /// Returns the last 1,024 alerts that fired or resolved, the oldest first. To receive alerts as
    /// they happen, use [`subscribe`](Self::subscribe).
    pub fn alerts(&self) -> Vec<Arc<Alert>> {
        self.shared.alerts().recent.iter().cloned().collect()
    }

    /// Returns the alerts that are firing now. Use it to send them repeatedly to a receiver such as
    /// Alertmanager, which then misses none that still fires.
    ///
    /// Each is as it last fired. But a critical lag that has improved becomes a warning here once
    /// the [cooldown](crate::LagOptions::cooldown) is over. Subscribers get no alert for that.
    ///
    /// To send a resolution, wait until no alert with the same [key](Alert::key) is left.
    pub fn firing_alerts(&self) -> Vec<Arc<Alert>> {
        self.shared.alerts().firing.values().cloned().collect()
    }

    /// Empties the list of alerts, and returns what it held. Use it to process each alert once
    /// without a subscription.
    ///
    /// The check, the metrics, the log, subscribers and cooldowns are not affected, so a firing
    /// alert still resolves later.
    #[allow(clippy::must_use_candidate, reason = "it is called for its effect")]
    pub fn take_alerts(&self) -> Vec<Arc<Alert>> {
        self.shared.alerts().recent.drain(..).collect()
    }

    /// Subscribes to future alerts, for example to forward them to a pager.
    ///
    /// A receiver that falls more than 1,024 alerts behind loses the oldest, and gets an error with
    /// their number.
    pub fn subscribe(&self) -> Receiver<Arc<Alert>> {
        self.shared.alerts().subscribers.subscribe()
    }
}
