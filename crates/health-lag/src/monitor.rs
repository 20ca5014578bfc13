//! The monitor: its followers, and what they share.
//!
//! Locks are taken in this order: the registry, a follower, its leader, the log of alerts. None is held
//! across an await.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant, SystemTime};

use health_core::Health;
use tokio::runtime::Handle;
use tokio::sync::broadcast;
use tokio::task::AbortHandle;
use tokio::time::{MissedTickBehavior, interval};

use crate::alerts::{Alert, AlertKind, AlertLog, Alerts};
use crate::clock;
use crate::events::{CAPACITY, LagEvent, LagSubscription, Transition};
use crate::explain;
use crate::follower::{Follower, FollowerEntry, FollowerSpec, RegisterFollowerError};
use crate::level::Condition;
use crate::policy::{LagMonitorBuilder, LagPolicy};
use crate::position::Leader;
use crate::sample::Lag;
use crate::section;
use crate::statistics::Statistics;
use crate::status::FollowerStatus;
use crate::tracker::{Changes, FollowerTracker};

/// The maximum number of followers of one monitor.
const MAX_FOLLOWERS: usize = 100_000;
/// How often the task of a monitor checks for missing samples and due alerts.
const TICK: Duration = Duration::from_secs(1);

/// Locks a mutex. Poisoning is ignored: a panic cannot leave this data half changed.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What all handles of a monitor share.
#[derive(Debug)]
pub(crate) struct Shared {
    origin: Instant,
    started: SystemTime,
    pub(crate) policy: LagPolicy,
    registry: Mutex<Registry>,
    alerts: Mutex<AlertLog>,
    events: broadcast::Sender<LagEvent>,
    pub(crate) samples: AtomicU64,
    pub(crate) refused: AtomicU64,
    level_changes: AtomicU64,
    task: Mutex<Option<AbortHandle>>,
}

#[derive(Debug, Default)]
struct Registry {
    followers: BTreeMap<Arc<str>, Arc<FollowerEntry>>,
    leaders: HashMap<Arc<str>, Weak<Mutex<Leader>>>,
}

impl Registry {
    /// The leader of this name, which its followers share. Without a name, creates a new leader.
    fn leader(&mut self, name: Option<&Arc<str>>) -> Arc<Mutex<Leader>> {
        let known = name.and_then(|name| self.leaders.get(name)?.upgrade());
        known.unwrap_or_else(|| {
            let leader = Arc::default();
            if let Some(name) = name {
                self.leaders
                    .insert(Arc::clone(name), Arc::downgrade(&leader));
            }
            leader
        })
    }
}

impl Shared {
    /// The time since the monitor was created.
    pub(crate) fn now(&self) -> Duration {
        clock::instant().saturating_duration_since(self.origin)
    }

    pub(crate) fn alerts(&self) -> MutexGuard<'_, AlertLog> {
        lock(&self.alerts)
    }

    /// Reports what changed. The caller holds the lock of the follower, so that reports are in order.
    pub(crate) fn report(
        &self,
        entry: &FollowerEntry,
        tracker: &FollowerTracker,
        changes: &Changes,
        at: Duration,
    ) {
        if changes.from != changes.to {
            let is_new_level = changes.from.level != changes.to.level;
            self.level_changes
                .fetch_add(u64::from(is_new_level), Ordering::Relaxed);
            self.send(|| {
                LagEvent::Transition(Arc::new(Transition {
                    follower: Arc::clone(&entry.name),
                    at,
                    from: changes.from,
                    to: changes.to,
                }))
            });
        }
        if changes.alerts.iter().all(Option::is_none) {
            return;
        }
        let status = entry.status(tracker, at, &self.policy);
        for (kind, report) in AlertKind::ALL.into_iter().zip(changes.alerts) {
            let Some((event, level)) = report else {
                continue;
            };
            let alert = Alert {
                sequence: 0,
                follower: Arc::clone(&entry.name),
                kind,
                event,
                level,
                at,
                message: explain::alert(kind, event, level, &status),
            };
            // Sent under the lock of the log: subscribers receive alerts in the order of their numbers.
            let mut log = self.alerts();
            let alert = log.append(alert);
            self.send(|| LagEvent::Alert(alert));
        }
    }

    fn send(&self, event: impl FnOnce() -> LagEvent) {
        if self.events.receiver_count() > 0 {
            // Fails if the last subscriber has just been dropped.
            let _ = self.events.send(event());
        }
    }
}

/// Watches the lag of any number of followers. Cheap to clone; all clones are the same monitor.
///
/// Methods that end in `_at` take the time as an argument, counted from when the monitor was
/// created. They are for replaying a recording; do not mix them with the others.
///
/// ```
/// use std::time::Duration;
/// use health_lag::{FollowerSpec, LagMonitor, Level, Sample};
///
/// let monitor = LagMonitor::builder()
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

impl Default for LagMonitor {
    fn default() -> Self {
        Self::new()
    }
}

impl LagMonitor {
    /// A monitor with the default limits.
    pub fn new() -> Self {
        LagMonitorBuilder::default().build_unchecked()
    }

    /// A builder for a monitor with other limits.
    pub fn builder() -> LagMonitorBuilder {
        LagMonitorBuilder::default()
    }

    pub(crate) fn with_policy(policy: LagPolicy, alert_log: usize) -> Self {
        Self {
            shared: Arc::new(Shared {
                origin: clock::instant(),
                started: clock::wall(),
                policy,
                registry: Mutex::default(),
                alerts: Mutex::new(AlertLog::new(alert_log)),
                events: broadcast::channel(CAPACITY).0,
                samples: AtomicU64::new(0),
                refused: AtomicU64::new(0),
                level_changes: AtomicU64::new(0),
                task: Mutex::default(),
            }),
        }
    }

    fn handle(&self, entry: Arc<FollowerEntry>) -> Follower {
        Follower::new(Arc::clone(&self.shared), entry)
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
        let FollowerSpec { name, leader } = spec.into().validated()?;
        let mut registry = lock(&self.shared.registry);
        if registry.followers.contains_key(&name) {
            return Err(RegisterFollowerError::Taken(name.to_string()));
        }
        if registry.followers.len() >= MAX_FOLLOWERS {
            return Err(RegisterFollowerError::Full);
        }
        let shared_leader = registry.leader(leader.as_ref());
        let entry = Arc::new(FollowerEntry::new(name, leader, shared_leader, now));
        registry
            .followers
            .insert(Arc::clone(&entry.name), Arc::clone(&entry));
        Ok(self.handle(entry))
    }

    pub(crate) fn unregister(&self, entry: &FollowerEntry, now: Duration) {
        let mut registry = lock(&self.shared.registry);
        if !entry.close(&self.shared, now) {
            return;
        }
        registry.followers.remove(&entry.name);
        if let Some(name) = &entry.leader
            && registry
                .leaders
                .get(name)
                .is_some_and(|it| it.strong_count() == 0)
        {
            registry.leaders.remove(name);
        }
    }

    /// The leader of this name, if it has a follower.
    pub(crate) fn leader(&self, name: &str) -> Option<Arc<Mutex<Leader>>> {
        lock(&self.shared.registry).leaders.get(name)?.upgrade()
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

    /// Starts a task that checks once a second for missing samples, and for alerts that have been
    /// pending for long enough. Without the task they are noticed at the next sample, or when the
    /// status is read. The task ends with the monitor; a second call does nothing.
    ///
    /// # Errors
    ///
    /// [`NoRuntime`] outside of a tokio runtime.
    pub fn start(&self) -> Result<(), NoRuntime> {
        let runtime = Handle::try_current().map_err(|_| NoRuntime)?;
        let mut task = lock(&self.shared.task);
        if task.as_ref().is_none_or(AbortHandle::is_finished) {
            let ticks = tick(Arc::downgrade(&self.shared));
            *task = Some(runtime.spawn(ticks).abort_handle());
        }
        Ok(())
    }

    /// Checks for missing samples and due alerts at the given time, when replaying a recording.
    pub fn advance_to(&self, now: Duration) {
        for follower in self.followers() {
            follower.inspect_at(now, |_| ());
        }
    }

    /// Shows the followers as the section `lag` of the node's page, the worst first: the lag, the rates,
    /// a chart of the last 120 samples with a forecast of the next minute, and the time until the lag
    /// is critical. A task updates it every second, until the monitor is gone. 256 followers are shown,
    /// and the others counted.
    ///
    /// # Errors
    ///
    /// The node has such a section already, or there is no tokio runtime.
    pub fn section(&self, health: &Health) -> Result<(), health_core::Error> {
        section::start(self, health)
    }
}

/// There is no tokio runtime to start a task on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no tokio runtime; call this from within one")]
pub struct NoRuntime;

async fn tick(shared: Weak<Shared>) {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let monitor = LagMonitor { shared };
        monitor.advance_to(monitor.now());
    }
}
