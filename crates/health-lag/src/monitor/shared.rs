//! The state that the handles of a monitor and of its followers share.
//!
//! Locks are taken in this order: the registry, a follower, its leader, the list of alerts. None is
//! held across an await.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};
use std::time::{Duration, Instant};

use health_core::Health;
use health_core::integration::util::{Redaction, WeakHealth, lock, redaction};
use tokio::sync::{Notify, watch};

use crate::alert::list::AlertList;
use crate::alert::{Alert, AlertEvent, AlertKind};
use crate::clock;
use crate::error::LagError;
use crate::measure::position::Leader;
use crate::measure::source::PollState;
use crate::monitor::claim::{Claim, Precedence};
use crate::monitor::explain;
use crate::monitor::status::FollowerStatus;
use crate::monitor::tracker::{Changes, FollowerTracker};
use crate::name::alert_key;
use crate::options::LagOptions;
use crate::policy::LagPolicy;

/// The maximum number of followers of one monitor.
const MAX_FOLLOWERS: usize = 100_000;

/// What all handles of a monitor share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) origin: Instant,
    pub(crate) policy: Arc<LagPolicy>,
    follower_policies: HashMap<String, Arc<LagPolicy>>,
    pub(crate) registry: Mutex<Registry>,
    alerts: Mutex<AlertList>,
    /// Notified after each sample.
    pub(crate) sampled: Notify,
    pub(crate) samples: AtomicU64,
    pub(crate) level_changes: AtomicU64,
    /// Weak, because the node owns the monitor.
    pub(crate) health: WeakHealth,
    pub(crate) redaction: Redaction,
    pub(crate) sources: Mutex<Vec<PolledSource>>,
    /// The number of sources that were ever added.
    source_count: AtomicUsize,
}

/// A source that is being polled.
#[derive(Clone, Debug)]
pub(crate) struct PolledSource {
    pub(crate) leader: String,
    pub(crate) state: watch::Receiver<Arc<PollState>>,
    /// The shortest interval that was requested since the last poll started.
    pub(crate) requested: watch::Sender<Duration>,
}

#[derive(Debug, Default)]
pub(crate) struct Registry {
    pub(crate) followers: BTreeMap<Arc<str>, Arc<FollowerEntry>>,
    pub(crate) leaders: HashMap<Arc<str>, Weak<Mutex<Leader>>>,
}

impl Registry {
    /// The follower that was registered with this claim.
    pub(super) fn claimed(&self, claim: &Claim) -> Option<Arc<FollowerEntry>> {
        let find = |name: &str| {
            let entry = self.followers.get(name);
            entry.filter(|entry| entry.claim.get() == Some(claim))
        };
        let entry = find(&claim.name).or_else(|| find(&claim.numbered_name()));
        entry.cloned()
    }

    /// The leader of this name, which its followers share. Without a name, creates a new leader.
    pub(crate) fn leader(&mut self, name: Option<&Arc<str>>) -> Arc<Mutex<Leader>> {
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
    /// Fails if an option is invalid.
    pub(crate) fn new(health: &Health, options: LagOptions) -> Result<Self, String> {
        let policy = LagPolicy::new(&options)?;
        Ok(Self {
            origin: clock::instant(),
            follower_policies: policy.of_followers(options)?,
            policy: Arc::new(policy),
            registry: Mutex::default(),
            alerts: Mutex::new(AlertList::new()),
            sampled: Notify::new(),
            samples: AtomicU64::new(0),
            level_changes: AtomicU64::new(0),
            health: WeakHealth::new(health),
            redaction: redaction(health),
            sources: Mutex::default(),
            source_count: AtomicUsize::new(0),
        })
    }

    pub(crate) fn policy_of(&self, follower: &str) -> &Arc<LagPolicy> {
        self.follower_policies.get(follower).unwrap_or(&self.policy)
    }

    /// The number of a new source. The first one has 1.
    pub(crate) fn next_source_number(&self) -> usize {
        self.source_count.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Registers a follower. If no options are set for a name such as `db2:3`, those of `db2`
    /// apply.
    pub(crate) fn insert(
        &self,
        registry: &mut Registry,
        name: Arc<str>,
        leader: Option<Arc<str>>,
        claim: Option<&Claim>,
        now: Duration,
    ) -> Result<Arc<FollowerEntry>, LagError> {
        if registry.followers.contains_key(&name) {
            return Err(LagError::Taken(name.to_string()));
        }
        if registry.followers.len() >= MAX_FOLLOWERS {
            return Err(LagError::Full);
        }

        let policy = match claim {
            Some(claim) if !self.follower_policies.contains_key(&*name) => {
                self.policy_of(&claim.name)
            }
            _ => self.policy_of(&name),
        };
        let state = RegisteredState {
            tracker: FollowerTracker::new(now),
            leader: registry.leader(leader.as_ref()),
        };
        let entry = Arc::new(FollowerEntry {
            name: Arc::clone(&name),
            leader,
            policy: Arc::clone(policy),
            claim: claim.cloned().map_or_default(OnceLock::from),
            was_unroutable: AtomicBool::new(false),
            state: Mutex::new(Some(state)),
        });
        registry.followers.insert(name, Arc::clone(&entry));
        Ok(entry)
    }

    /// Moves a follower to another name. Its alerts end, and fire again under that name.
    pub(crate) fn rename(
        &self,
        registry: &mut Registry,
        entry: &FollowerEntry,
        name: Arc<str>,
    ) -> Result<(), LagError> {
        let now = self.now();
        let renamed = self.insert(registry, name, entry.leader.clone(), entry.claim.get(), now)?;
        registry.followers.remove(&entry.name);
        let state = entry.close(self, now);
        *lock(&renamed.state) = state;
        Ok(())
    }

    pub(crate) fn remove(&self, registry: &mut Registry, entry: &FollowerEntry) {
        if entry.close(self, self.now()).is_none() {
            return;
        }
        registry.followers.remove(&entry.name);
        if let Some(name) = &entry.leader
            && registry.leaders.get(name).map(Weak::strong_count) == Some(0)
        {
            registry.leaders.remove(name);
        }
    }

    /// Requests that the next poll of the matching leaders starts `interval` after the previous
    /// one, at the latest.
    pub(crate) fn request_poll(&self, matches: impl Fn(&str) -> bool, interval: Duration) {
        let sources = lock(&self.sources);
        for source in sources.iter().filter(|source| matches(&source.leader)) {
            source.requested.send_if_modified(|requested| {
                let is_shorter = interval < *requested;
                *requested = interval.min(*requested);
                is_shorter
            });
        }
    }

    /// The time since the monitor was created.
    pub(crate) fn now(&self) -> Duration {
        clock::instant().saturating_duration_since(self.origin)
    }

    pub(crate) fn alerts(&self) -> MutexGuard<'_, AlertList> {
        lock(&self.alerts)
    }

    /// Reports what changed. The caller holds the lock of the follower, so that reports are in
    /// order.
    pub(crate) fn report(
        &self,
        entry: &FollowerEntry,
        tracker: &FollowerTracker,
        changes: &Changes,
        at: Duration,
    ) {
        if changes.has_level_changed {
            self.level_changes.fetch_add(1, Ordering::Relaxed);
        }
        if changes.alerts.iter().all(Option::is_none) {
            return;
        }
        let status = entry.status(tracker, at);
        for (&kind, report) in AlertKind::ALL.iter().zip(changes.alerts) {
            let Some((event, level)) = report else {
                continue;
            };
            let message = match event {
                AlertEvent::Firing => explain::firing(kind, level, &status, &entry.policy),
                AlertEvent::Resolved if changes.has_left => explain::left(kind, &status),
                AlertEvent::Resolved => explain::resolved(kind, &status),
            };
            let alert = Alert {
                key: entry.alert_key(kind),
                follower: Arc::clone(&entry.name),
                kind,
                event,
                is_recovery: event == AlertEvent::Resolved
                    && !changes.has_left
                    && explain::is_recovery(kind, &status),
                level,
                lag: status.lag_duration().filter(|_| !status.is_stale()),
                backlog: status.backlog.filter(|_| !status.is_stale()),
                at: clock::wall(),
                message,
            };
            self.alerts().push(None, alert);
        }
    }
}

/// A follower in the registry of a monitor.
#[derive(Debug)]
pub(crate) struct FollowerEntry {
    pub(crate) name: Arc<str>,
    pub(crate) leader: Option<Arc<str>>,
    pub(crate) policy: Arc<LagPolicy>,
    /// Set if a source polls the follower.
    pub(crate) claim: OnceLock<Claim>,
    /// The log has said that no read is routed to the follower.
    pub(crate) was_unroutable: AtomicBool,
    /// `None` once the follower is unregistered.
    pub(crate) state: Mutex<Option<RegisteredState>>,
}

#[derive(Debug)]
pub(crate) struct RegisteredState {
    pub(crate) tracker: FollowerTracker,
    pub(crate) leader: Arc<Mutex<Leader>>,
}

impl FollowerEntry {
    /// Ends the alerts of the follower, and takes its state. Returns `None` if that was done
    /// already.
    fn close(&self, shared: &Shared, now: Duration) -> Option<RegisteredState> {
        let mut registered = lock(&self.state);
        let mut state = registered.take()?;
        let changes = state.tracker.end_alerts();
        shared.report(self, &state.tracker, &changes, now);
        Some(state)
    }

    /// The name without the number of the source.
    pub(crate) fn claimed_name(&self) -> &str {
        self.claim.get().map_or(&self.name, |claim| &claim.name)
    }

    /// The [key](Alert::key) of an alert. It must not depend on what earlier polls have shown.
    fn alert_key(&self, kind: AlertKind) -> Arc<str> {
        let claim = self.claim.get();
        let shares_source = claim.is_some_and(|claim| claim.precedence != Precedence::Single);
        let is_of_leader = kind == AlertKind::NoData && shares_source;
        let follower = (!is_of_leader).then_some(self.claimed_name());
        alert_key(self.leader.as_deref(), follower)
    }

    pub(crate) fn status(&self, tracker: &FollowerTracker, now: Duration) -> FollowerStatus {
        FollowerStatus::new(&self.name, self.leader.as_ref(), tracker, now, &self.policy)
    }
}
