//! Builds a monitor, and attaches it to its node.

use std::sync::Arc;
use std::time::Duration;

use health_core::{Health, Registration};

#[cfg(feature = "deserialize")]
use crate::config::LagConfig;
use crate::limits::Limits;
use crate::monitor::LagMonitor;
use crate::monitor::follower::valid_name;
use crate::monitor::shared::Shared;
use crate::node::check;
use crate::node::extension::LagExtension;
use crate::policy::{BuildError, LagPolicy};

/// The name of the extension, and the default name of the check.
const NAME: &str = "lag";
const MAX_ALERTS: usize = 1_000_000;

impl LagMonitor {
    /// Attaches a monitor with the default limits to `health`.
    ///
    /// # Errors
    ///
    /// The node has a monitor, or a check named `lag`, already.
    pub fn new(health: &Health) -> Result<Self, BuildError> {
        Self::builder(health).build()
    }

    /// A builder for a monitor with other options.
    pub fn builder(health: &Health) -> LagMonitorBuilder {
        LagMonitorBuilder {
            health: health.clone(),
            policy: LagPolicy::default(),
            #[cfg(feature = "deserialize")]
            configs: Vec::new(),
            alert_log: 1_024,
            followers_in_metrics: 1_000,
            configure_check: Box::new(|check| check),
        }
    }
}

/// Builds a [`LagMonitor`]. The default limits are those of [`LagPolicy`].
#[must_use = "a builder does nothing until `build` is called"]
pub struct LagMonitorBuilder {
    health: Health,
    policy: LagPolicy,
    #[cfg(feature = "deserialize")]
    configs: Vec<LagConfig>,
    alert_log: usize,
    followers_in_metrics: usize,
    configure_check: Box<dyn FnOnce(Registration) -> Registration + Send>,
}

impl LagMonitorBuilder {
    /// Sets options of the monitor's [check](crate#the-check), such as `critical`, `tag` or `within`. To opt out,
    /// use `informational` or `disabled`. Several calls add up.
    ///
    /// # Examples
    ///
    /// ```
    /// use health_core::{CheckExt, Health};
    /// use health_lag::LagMonitor;
    ///
    /// // The node is not ready while the check is unhealthy.
    /// let health = Health::new();
    /// let lag = LagMonitor::builder(&health).check(|check| check.critical()).build()?;
    /// assert!(health.check("lag").is_some());
    /// # Ok::<(), health_lag::BuildError>(())
    /// ```
    pub fn check(
        mut self,
        configure: impl FnOnce(Registration) -> Registration + Send + 'static,
    ) -> Self {
        let earlier = self.configure_check;
        self.configure_check = Box::new(|check| configure(earlier(check)));
        self
    }

    /// Overrides limits with those of the service's configuration. The configuration also wins over limits that
    /// are set after this call. [`build`](Self::build) validates the result.
    #[cfg(feature = "deserialize")]
    pub fn configure(mut self, config: &LagConfig) -> Self {
        self.configs.push(config.clone());
        self
    }

    /// Sets other limits for one follower. The name may be spelled as its source does, and includes the poller's
    /// prefix.
    pub fn limits(mut self, follower: impl AsRef<str>, limits: Limits) -> Self {
        self.policy
            .followers
            .insert(valid_name(follower.as_ref()), limits);
        self
    }

    /// The lag at which the level becomes warning; see [`LagPolicy::warning`].
    pub fn warning(mut self, lag: Duration) -> Self {
        self.policy.warning = lag;
        self
    }

    /// The lag at which the level becomes critical; see [`LagPolicy::critical`]. To make the node unready
    /// at that level, see [`check`](Self::check).
    pub fn critical(mut self, lag: Duration) -> Self {
        self.policy.critical = lag;
        self
    }

    /// The backlog at which the level becomes warning, in bytes or entries; see [`LagPolicy::warning_backlog`].
    pub fn warning_backlog(mut self, size: u64) -> Self {
        self.policy.warning_backlog = Some(size);
        self
    }

    /// The backlog at which the level becomes critical, in bytes or entries; see [`LagPolicy::warning_backlog`].
    pub fn critical_backlog(mut self, size: u64) -> Self {
        self.policy.critical_backlog = Some(size);
        self
    }

    /// How far the lag must fall below a limit, as a share of it; see [`LagPolicy::hysteresis`].
    pub fn hysteresis(mut self, share: f64) -> Self {
        self.policy.hysteresis = share;
        self
    }

    /// How long a follower may make no progress; see [`LagPolicy::stalled`].
    pub fn stalled(mut self, time: Duration) -> Self {
        self.policy.stalled = time;
        self
    }

    /// How long a follower may have no sample; see [`LagPolicy::silence`].
    pub fn silence(mut self, time: Duration) -> Self {
        self.policy.silence = time;
        self
    }

    /// How long a condition holds before its alert fires; see [`LagPolicy::pending`].
    pub fn pending(mut self, time: Duration) -> Self {
        self.policy.pending = time;
        self
    }

    /// How long a condition is over before its alert resolves; see [`LagPolicy::resolve_after`].
    pub fn resolve_after(mut self, time: Duration) -> Self {
        self.policy.resolve_after = time;
        self
    }

    /// How long an alert does not fire again; see [`LagPolicy::cooldown`].
    pub fn cooldown(mut self, time: Duration) -> Self {
        self.policy.cooldown = time;
        self
    }

    /// How far ahead a breach is predicted, `None` for no predictions; see [`LagPolicy::prediction`].
    pub fn prediction(mut self, ahead: impl Into<Option<Duration>>) -> Self {
        self.policy.prediction = ahead.into();
        self
    }

    /// The capacity of the log of alerts; 1,024 by default.
    pub fn alert_log(mut self, capacity: usize) -> Self {
        self.alert_log = capacity;
        self
    }

    /// How many followers have series in the metrics, the least healthy first; 1,000 by default.
    pub fn followers_in_metrics(mut self, max: usize) -> Self {
        self.followers_in_metrics = max;
        self
    }

    /// Builds the monitor and attaches it to the node, before or after [`Health::start`].
    ///
    /// # Errors
    ///
    /// A value is out of range, the node has a monitor already, or the node refuses the check. The node is
    /// then unchanged.
    pub fn build(self) -> Result<LagMonitor, BuildError> {
        let policy = self.policy;
        #[cfg(feature = "deserialize")]
        let policy = self
            .configs
            .iter()
            .fold(policy, |policy, config| config.apply(policy));
        policy.validate()?;
        if !(1..=MAX_ALERTS).contains(&self.alert_log) {
            return Err(BuildError::AlertLog(self.alert_log));
        }
        let health = self.health;
        let shared = Arc::new(Shared::new(&health, policy, self.alert_log));
        let monitor = LagMonitor { shared };
        let check = (self.configure_check)(check::registration(NAME, monitor.clone()));
        let extension = LagExtension::new(monitor.clone(), self.followers_in_metrics);
        health
            .attach(NAME, extension.clone())
            .map_err(|_| BuildError::Duplicate)?;
        health
            .register(check)
            .inspect_err(|_| health.detach(NAME))?;
        health.spawn(extension.run());
        Ok(monitor)
    }
}
