//! Selects followers by leader, name and lag.

use std::collections::BTreeSet;
use std::time::Duration;

use health_core::integration::emit;

use crate::act::wait::{FASTEST_POLL, UnprovableLag};
use crate::monitor::LagMonitor;
use crate::monitor::follower::{Follower, Snapshot};
use crate::name::{numbered_name, valid_name};

impl LagMonitor {
    /// Returns the followers whose lag is proven to be at most `limit`, sorted by name. Use it to
    /// choose a replica for a read, and read from the leader if the result is empty.
    ///
    /// The age of the last sample counts as lag, and a follower with an unknown lag is left out. A
    /// follower's status shows the [proven bound](crate::FollowerStatus::lag_at_most). To exclude
    /// followers, see [`select`](Self::select).
    ///
    /// The call does not wait for a new sample. To keep the samples fresh for later calls, it
    /// shortens the current poll interval of each source to a quarter of `limit`.
    ///
    /// A follower whose source cannot prove its lag is left out too, and the log says so once. That
    /// is the case if the source was not given the address of the primary, or if it reads a
    /// PostgreSQL slot and was not given its subscriber.
    ///
    /// # Errors
    ///
    /// Fails if there are followers, but each has such a source. The error can also occur briefly
    /// during a MySQL switchover, so read from the leader instead of failing the request.
    ///
    /// # Examples
    ///
    /// ```
    /// use std::time::{Duration, Instant};
    /// use health_lag::{LagMonitor, Sample};
    ///
    /// # let health = health_core::Health::new();
    /// let monitor = LagMonitor::new(&health)?;
    /// let started = Instant::now();
    /// monitor.register_follower("current")?.push(Sample::new(700, 700).started(started))?;
    /// monitor.register_follower("silent")?;
    ///
    /// let followers = monitor.followers_within(Duration::from_secs(10))?;
    /// assert!(followers.iter().map(|follower| follower.name()).eq(["current"]));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn followers_within(&self, limit: Duration) -> Result<Vec<Follower>, UnprovableLag> {
        self.select().followers_within(limit)
    }

    /// Selects all followers. Narrow the selection to route reads or throttle writes by some of
    /// them.
    pub fn select(&self) -> Selection {
        Selection {
            monitor: self.clone(),
            leader: None,
            excluded: BTreeSet::new(),
        }
    }
}

/// A filter on the followers of a monitor. It also applies to followers that are registered later.
///
/// # Examples
///
/// ```
/// # use std::time::Duration;
/// # let health = health_core::Health::new();
/// # let monitor = health_lag::LagMonitor::new(&health)?;
/// let replicas = monitor.select().leader("db1").exclude("delayed");
/// let readable = replicas.followers_within(Duration::from_secs(2))?;
/// let throttle = replicas.throttle(Duration::from_secs(2));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a selection does not change its monitor"]
pub struct Selection {
    pub(crate) monitor: LagMonitor,
    leader: Option<String>,
    excluded: BTreeSet<String>,
}

impl Selection {
    /// Keeps only the followers of this leader. Use it when the monitor watches several databases.
    pub fn leader(mut self, name: impl AsRef<str>) -> Self {
        self.leader = Some(valid_name(name.as_ref()));
        self
    }

    /// Leaves out the follower with this [name](Follower::name), such as one that is delayed on
    /// purpose. Call it once for each follower.
    ///
    /// The name may be spelled as the source spells it, and includes the poller's prefix.
    pub fn exclude(mut self, name: impl AsRef<str>) -> Self {
        self.excluded.insert(valid_name(name.as_ref()));
        self
    }

    /// Returns the selected followers whose lag is proven to be at most `limit`; see
    /// [`LagMonitor::followers_within`].
    ///
    /// # Errors
    ///
    /// Fails if followers are selected, but none has a source that can prove its lag.
    pub fn followers_within(&self, limit: Duration) -> Result<Vec<Follower>, UnprovableLag> {
        self.request_poll(limit / 4);
        let mut within = Vec::new();
        let mut first_error = None;
        let mut has_provable = false;
        for follower in self.followers() {
            let Some(Snapshot { status, .. }) = follower.snapshot() else {
                continue;
            };
            if let Err(reason) = status.guarantee.for_routing() {
                let error = UnprovableLag::new(&status, reason);
                if follower.mark_unroutable() {
                    emit::warn!("not routing reads to a follower: {error}");
                }
                first_error.get_or_insert(error);
                continue;
            }

            has_provable = true;
            if status.lag_at_most.is_some_and(|bound| bound <= limit) {
                within.push(follower);
            }
        }

        match first_error {
            Some(error) if !has_provable => Err(error),
            _ => Ok(within),
        }
    }

    pub(crate) fn followers(&self) -> Vec<Follower> {
        let mut followers = self.monitor.followers();
        followers.retain(|follower| {
            self.has_leader(follower.leader())
                && !self.excluded.contains(follower.name())
                && !self.excluded.contains(follower.claimed_name())
        });
        followers
    }

    /// Whether the follower that has this name in the source with this number is excluded.
    pub(crate) fn excludes(&self, name: &str, source: usize) -> bool {
        let name = valid_name(name);
        self.excluded.contains(&name) || self.excluded.contains(&numbered_name(&name, source))
    }

    pub(crate) fn has_leader(&self, leader: Option<&str>) -> bool {
        self.leader.is_none() || self.leader.as_deref() == leader
    }

    pub(crate) fn request_poll(&self, interval: Duration) {
        let interval = interval.max(FASTEST_POLL);
        self.monitor
            .shared
            .request_poll(|leader| self.has_leader(Some(leader)), interval);
    }
}
