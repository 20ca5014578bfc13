//! The monitor: registers followers, and reads their statuses and alerts.

pub(crate) mod explain;
pub(crate) mod follower;
pub(crate) mod shared;
pub(crate) mod statistics;
pub(crate) mod status;
pub(crate) mod tracker;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use crate::alert::events::LagSubscription;
use crate::alert::level::Condition;
use crate::alert::log::AlertPage;
use crate::alert::{ActiveAlert, AlertEvent, AlertKind};
use crate::measure::sample::Lag;
use crate::monitor::follower::{Follower, FollowerSpec, RegisterFollowerError};
use crate::monitor::shared::{FollowerEntry, PolledSource, Shared, lock};
use crate::monitor::statistics::Statistics;
use crate::monitor::status::FollowerStatus;
use crate::policy::LagPolicy;

/// The maximum number of followers of one monitor.
const MAX_FOLLOWERS: usize = 100_000;

/// Watches the lag of any number of followers. Cheap to clone; all clones are the same monitor. Its node
/// owns it, so dropping a handle stops nothing.
///
/// Methods that end in `_at` take the time as an argument, counted from when the monitor was
/// created. They are for replaying a recording on a node that is never started; do not mix them with the
/// others.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_lag::{FollowerSpec, LagMonitor, Level, Sample};
///
/// let health = health_core::Health::new();
/// let monitor = LagMonitor::builder(&health)
///     .warning(Duration::from_secs(2))
///     .critical(Duration::from_secs(20))
///     .build()?;
/// let follower = monitor.follower(FollowerSpec::new("standby-1").of("primary"))?;
/// for second in 0..60 {
///     // The leader writes 100 entries per second. The follower stops after 10 s.
///     let at = Duration::from_secs(second);
///     follower.push_at(at, Sample::new(100 * second, 100 * second.min(10)))?;
/// }
/// let status = follower.status_at(Duration::from_secs(59)).unwrap();
/// assert_eq!(status.level, Level::Critical);
/// assert_eq!(status.lag_duration(), Some(Duration::from_secs(49)));
/// # Ok::<(), Box<dyn std::error::Error>>(())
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

    /// The limits of this monitor.
    pub fn policy(&self) -> &LagPolicy {
        &self.shared.policy
    }

    /// When the monitor was created, for display.
    pub fn started(&self) -> SystemTime {
        self.shared.started
    }

    /// The time since the monitor was created. All its times count from then.
    pub fn now(&self) -> Duration {
        self.shared.now()
    }

    /// Registers a follower, until [`Follower::unregister`] is called.
    ///
    /// # Errors
    ///
    /// The name is invalid or taken, or there are 100,000 followers already.
    pub fn follower(
        &self,
        spec: impl Into<FollowerSpec>,
    ) -> Result<Follower, RegisterFollowerError> {
        self.follower_at(spec, self.now())
    }

    /// Like [`follower`](Self::follower), at the given time.
    ///
    /// # Errors
    ///
    /// As [`follower`](Self::follower).
    pub fn follower_at(
        &self,
        spec: impl Into<FollowerSpec>,
        now: Duration,
    ) -> Result<Follower, RegisterFollowerError> {
        let FollowerSpec { name, leader } = spec.into().validated(&self.shared.redaction)?;
        let mut registry = lock(&self.shared.registry);
        if registry.followers.contains_key(&name) {
            return Err(RegisterFollowerError::Taken(name.to_string()));
        }
        if registry.followers.len() >= MAX_FOLLOWERS {
            return Err(RegisterFollowerError::Full);
        }
        let shared_leader = registry.leader(leader.as_ref());
        let policy = &self.shared.policy;
        let policy = policy
            .for_follower(&name)
            .map_or_else(|| Arc::clone(policy), Arc::new);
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

    /// Like [`statuses`](Self::statuses), at the given time.
    pub fn statuses_at(&self, now: Duration) -> Vec<FollowerStatus> {
        let followers = self.followers();
        followers
            .iter()
            .filter_map(|it| it.status_at(now))
            .collect()
    }

    /// Statistics over all followers.
    pub fn statistics(&self) -> Statistics {
        self.statistics_at(self.now())
    }

    /// Like [`statistics`](Self::statistics), at the given time.
    pub fn statistics_at(&self, now: Duration) -> Statistics {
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
            alerts_dropped: self.shared.alerts().dropped(),
            uptime: now,
            ..statistics
        }
    }

    /// The alerts: which are active, and a log of what happened.
    pub fn alerts(&self) -> Alerts {
        Alerts::new(self.clone())
    }

    /// A stream of all state changes and alerts from now on.
    pub fn subscribe(&self) -> LagSubscription {
        LagSubscription(self.shared.events.subscribe())
    }

    /// Checks for missing samples and due alerts at the given time, when replaying a recording.
    pub fn advance_to(&self, now: Duration) {
        for follower in self.followers() {
            follower.inspect_at(now, |_| ());
        }
    }
}

/// The alerts of a [`LagMonitor`]. For a stream of them, see [`LagMonitor::subscribe`].
#[derive(Clone, Debug)]
pub struct Alerts {
    monitor: LagMonitor,
}

impl Alerts {
    pub(crate) fn new(monitor: LagMonitor) -> Self {
        Self { monitor }
    }

    /// The entries of the log from number `sequence` on; 0 or 1 for all.
    pub fn since(&self, sequence: u64) -> AlertPage {
        self.monitor.shared.alerts().since(sequence)
    }

    /// The alerts that are pending or firing, sorted by follower.
    pub fn active(&self) -> Vec<ActiveAlert> {
        self.active_at(self.monitor.now())
    }

    /// Like [`active`](Self::active), at the given time.
    pub fn active_at(&self, now: Duration) -> Vec<ActiveAlert> {
        let followers = self.monitor.followers();
        let active = followers.iter().flat_map(|it| it.active_alerts(now));
        active.collect()
    }

    /// How many events of this kind there were.
    pub fn count(&self, kind: AlertKind, event: AlertEvent) -> u64 {
        self.monitor.shared.alerts().count(kind, event)
    }

    /// How many entries the log dropped because it was full.
    pub fn dropped(&self) -> u64 {
        self.monitor.shared.alerts().dropped()
    }
}
