//! The options of a monitor and of single followers.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use crate::name::valid_name;

/// The options of a [`LagMonitor`](crate::LagMonitor), or of one of its followers.
///
/// Use them when the default limits, a warning at 5 s and critical at 30 s, do not suit your
/// service. The setters do not fail: [`LagMonitor::with_options`](crate::LagMonitor::with_options)
/// reports the first invalid option.
///
/// The `deserialize` feature reads the options from a configuration. Its keys are the names of the
/// setters, except that `followers` maps each name to its options. Times are strings such as
/// `"500ms"` or `"2h"`. An unknown key is an error.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_lag::{LagMonitor, LagOptions};
///
/// let delayed = LagOptions::new().warning(Duration::from_mins(65)).critical(Duration::from_mins(90));
/// let options = LagOptions::new().critical(Duration::from_secs(20)).for_follower("delayed-1h", delayed);
/// # let health = health_core::Health::new();
/// let monitor = LagMonitor::with_options(&health, options)?;
/// let status = monitor.register_follower("delayed-1h")?.status().unwrap();
/// assert_eq!(status.critical, Duration::from_mins(90));
/// # Ok::<(), health_lag::LagError>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use = "options have no effect until a monitor is created with them"]
#[non_exhaustive]
pub struct LagOptions {
    pub(crate) warning: Option<Duration>,
    pub(crate) critical: Option<Duration>,
    pub(crate) warning_backlog: Option<u64>,
    pub(crate) critical_backlog: Option<u64>,
    pub(crate) stalled: Option<Duration>,
    pub(crate) silence: Option<Duration>,
    pub(crate) cooldown: Option<Duration>,
    pub(crate) horizon: Option<Duration>,
    pub(crate) retention: Option<Duration>,
    pub(crate) followers: BTreeMap<String, LagOptions>,
}

impl LagOptions {
    /// Creates options in which nothing is set, so that the defaults apply.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the lag at which the level becomes warning. The default is 5 s. A level ends once the
    /// lag is 10 % below its limit.
    ///
    /// A follower whose warning limit is above the monitor's counts as delayed on purpose: while
    /// its lag is below its warning limit, it is not stalled even if it applies nothing.
    pub fn warning(mut self, lag: Duration) -> Self {
        self.warning = Some(lag);
        self
    }

    /// Sets the lag at which the level becomes critical. The default is 30 s. It must be above the
    /// [warning](Self::warning) limit.
    pub fn critical(mut self, lag: Duration) -> Self {
        self.critical = Some(lag);
        self
    }

    /// Sets the backlog at which the level becomes warning. By default there is no such limit. Use
    /// it when unapplied log could fill the leader's disk.
    ///
    /// The backlog is the log that the follower has not applied, or the log that the leader retains
    /// for it if that is more. Its unit is that of the positions: bytes for PostgreSQL and Redis.
    pub fn warning_backlog(mut self, size: u64) -> Self {
        self.warning_backlog = Some(size);
        self
    }

    /// Sets the [backlog](Self::warning_backlog) at which the level becomes critical.
    ///
    /// By default only a PostgreSQL slot has such a limit: half of `max_slot_wal_keep_size`, if the
    /// server sets it. This default also applies if you set a limit above `max_slot_wal_keep_size`,
    /// because the slot would lose its log before it reached your limit.
    pub fn critical_backlog(mut self, size: u64) -> Self {
        self.critical_backlog = Some(size);
        self
    }

    /// Sets how long a follower may be behind without progress before it is stalled, which is
    /// critical. The default is the critical limit, and at least 10 s. Lower it to notice a hung
    /// follower before its lag is critical.
    ///
    /// The time that applies is never shorter than 3 times the usual interval between samples.
    pub fn stalled(mut self, time: Duration) -> Self {
        self.stalled = Some(time);
        self
    }

    /// Sets how long a follower may go without a sample before it has no data. The default is 10 s.
    /// Raise it if a restart or a failover of your database takes longer.
    ///
    /// A follower may be missing or stopped, and a source may fail, for the same time before an
    /// alert fires.
    ///
    /// The time that applies is never shorter than 3 times the usual interval between samples. That
    /// interval is unknown until the second sample, so the monitor assumes 10 s unless the source
    /// has reported an error. If the poll interval is longer than 10 s, the monitor uses it from
    /// the first sample on.
    ///
    /// A source that reads a single replica may fail for the time that is set for that follower.
    /// For any other source, the monitor's setting applies.
    pub fn silence(mut self, time: Duration) -> Self {
        self.silence = Some(time);
        self
    }

    /// Sets how long an alert is suppressed after it has fired, unless it becomes worse. The
    /// default is 60 s. Raise it if a lag that hovers around a limit alerts too often.
    ///
    /// A suppressed alert fires after the cooldown if its condition still holds. A follower that
    /// leaves the monitor and reconnects has no cooldown.
    pub fn cooldown(mut self, time: Duration) -> Self {
        self.cooldown = Some(time);
        self
    }

    /// Sets how far ahead the lag is predicted. The default is 60 s.
    ///
    /// An alert fires if the lag has reached the warning limit, and is predicted to become critical
    /// within this time. Zero turns that alert off.
    pub fn horizon(mut self, time: Duration) -> Self {
        self.horizon = Some(time);
        self
    }

    /// Sets how far back the [history](crate::FollowerStatus::history) of a follower reaches, and
    /// with it the chart on the status page. The default is 5 minutes.
    pub fn retention(mut self, time: Duration) -> Self {
        self.retention = Some(time);
        self
    }

    /// Sets the options of one follower, such as a replica that is delayed on purpose. The follower
    /// inherits the options that it does not set from the monitor.
    ///
    /// `name` may be spelled as the source spells it, and includes the poller's prefix. `options`
    /// cannot have followers of their own.
    pub fn for_follower(mut self, name: impl Into<String>, options: Self) -> Self {
        self.followers.insert(name.into(), options);
        self
    }

    /// Fills in the options that are not set from `fallback`, including those of each follower.
    /// Write `configured.or(in_code)` to let a configuration override the service's own values.
    pub fn or(self, fallback: Self) -> Self {
        let mut followers = fallback.followers;
        let mut spellings: HashMap<_, _> = followers
            .keys()
            .map(|name| (valid_name(name), name.clone()))
            .collect();
        for (name, options) in self.followers {
            let spelling = spellings.insert(valid_name(&name), name.clone());
            let fallback = spelling.and_then(|spelling| followers.remove(&spelling));
            followers.insert(name, options.or(fallback.unwrap_or_default()));
        }

        Self {
            warning: self.warning.or(fallback.warning),
            critical: self.critical.or(fallback.critical),
            warning_backlog: self.warning_backlog.or(fallback.warning_backlog),
            critical_backlog: self.critical_backlog.or(fallback.critical_backlog),
            stalled: self.stalled.or(fallback.stalled),
            silence: self.silence.or(fallback.silence),
            cooldown: self.cooldown.or(fallback.cooldown),
            horizon: self.horizon.or(fallback.horizon),
            retention: self.retention.or(fallback.retention),
            followers,
        }
    }
}
