//! The monitor: registers followers, and reads their statuses and alerts.

pub(crate) mod explain;
pub(crate) mod follower;
pub(crate) mod shared;
pub(crate) mod statistics;
pub(crate) mod status;
pub(crate) mod tracker;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::broadcast::Receiver;

use crate::alert::Alert;
use crate::alert::level::Condition;
use crate::error::LagError;
use crate::measure::sample::Lag;
use crate::monitor::follower::Follower;
use crate::monitor::shared::{FollowerEntry, PolledSource, Shared, lock};
use crate::monitor::statistics::Statistics;
use crate::monitor::status::FollowerStatus;
use crate::name::validate_name;

/// The maximum number of followers of one monitor.
const MAX_FOLLOWERS: usize = 100_000;

/// Watches the lag of any number of followers. Cheap to clone; all clones are the same monitor. Its node
/// owns it, so dropping a handle stops nothing.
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
/// let follower = monitor.follower("standby-1")?;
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

    /// Registers a follower, until [`Follower::unregister`] is called. Its name is unique in the monitor, and has
    /// 1 to 60 of `a-z A-Z 0-9 - _ . :`.
    ///
    /// # Errors
    ///
    /// The name is invalid or taken, or there are 100,000 followers already.
    pub fn follower(&self, name: &str) -> Result<Follower, LagError> {
        self.register(name, None, self.now())
    }

    /// Like [`follower`](Self::follower), with the name of its leader. Followers of one leader share the history of
    /// its positions, so that the lag of a new follower is known at its first sample.
    ///
    /// # Errors
    ///
    /// As [`follower`](Self::follower), and if the leader's name is invalid.
    pub fn follower_of(&self, name: &str, leader: &str) -> Result<Follower, LagError> {
        self.register(name, Some(leader), self.now())
    }

    pub(crate) fn register(
        &self,
        name: &str,
        leader: Option<&str>,
        now: Duration,
    ) -> Result<Follower, LagError> {
        let validate = |name| validate_name(name, &self.shared.redaction);
        let (name, leader) = (validate(name)?, leader.map(validate).transpose()?);
        let mut registry = lock(&self.shared.registry);
        if registry.followers.contains_key(&name) {
            return Err(LagError::Taken(name.to_string()));
        }
        if registry.followers.len() >= MAX_FOLLOWERS {
            return Err(LagError::Full);
        }
        let shared_leader = registry.leader(leader.as_ref());
        let policy = Arc::clone(self.shared.policy_of(&name));
        let entry = Arc::new(FollowerEntry::new(name, leader, shared_leader, policy, now));
        registry
            .followers
            .insert(Arc::clone(&entry.name), Arc::clone(&entry));
        Ok(self.handle(entry))
    }

    /// The follower of this name.
    pub fn get(&self, name: &str) -> Option<Follower> {
        let entry = lock(&self.shared.registry).followers.get(name).cloned();
        entry.map(|entry| self.handle(entry))
    }

    /// All followers, sorted by name.
    pub fn followers(&self) -> Vec<Follower> {
        let registry = lock(&self.shared.registry);
        let entries = registry.followers.values();
        entries
            .map(|entry| self.handle(Arc::clone(entry)))
            .collect()
    }

    /// The status of each follower, sorted by name.
    pub fn statuses(&self) -> Vec<FollowerStatus> {
        self.statuses_at(self.now())
    }

    pub(crate) fn statuses_at(&self, now: Duration) -> Vec<FollowerStatus> {
        let followers = self.followers();
        followers
            .iter()
            .filter_map(|it| it.status_at(now))
            .collect()
    }

    /// Statistics over all followers.
    pub fn statistics(&self) -> Statistics {
        let now = self.now();
        let followers = self.followers();
        let states = followers.iter().filter_map(|follower| {
            follower.inspect_at(now, |tracker| {
                let state = tracker.state.state();
                let has_data = !state.conditions.has(Condition::NoData);
                (state, tracker.lag().filter(|_| has_data).map(Lag::duration))
            })
        });
        let statistics = Statistics::count(states);
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Statistics {
            samples: count(&self.shared.samples),
            refused: count(&self.shared.refused),
            level_changes: count(&self.shared.level_changes),
            alerts_dropped: self.shared.alerts().dropped,
            uptime: now,
            ..statistics
        }
    }

    /// The last 1,024 alerts that fired or resolved, the oldest first.
    pub fn alerts(&self) -> Vec<Arc<Alert>> {
        self.shared.alerts().recent.iter().cloned().collect()
    }

    /// Empties the list of alerts, and returns what it held. The check, the metrics, the log, subscribers and
    /// cooldowns are not affected: an alert that fires still resolves later.
    #[allow(clippy::must_use_candidate, reason = "it is called for its effect")]
    pub fn clear_alerts(&self) -> Vec<Arc<Alert>> {
        self.shared.alerts().recent.drain(..).collect()
    }

    /// Subscribes to the alerts from now on. A receiver that is more than 1,024 alerts behind loses the oldest, and
    /// learns how many.
    pub fn subscribe(&self) -> Receiver<Arc<Alert>> {
        self.shared.alerts().subscribers.subscribe()
    }
}
