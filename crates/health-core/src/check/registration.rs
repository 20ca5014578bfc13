//! A check with its options, as `Health::register` takes it.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::check::Check;
use crate::check::config::CheckConfig;
use crate::check::options::common_options;
use crate::model::hysteresis::Thresholds;
use crate::model::spec::Spec;
use crate::model::status::Kind;

/// A check with its options. Ready-made checks convert into it, each with its own defaults.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_core::{Health, Outcome, check_fn};
///
/// let health = Health::new();
/// health.register(
///     check_fn("queue", |_| async { Outcome::healthy().detail("depth", 3) })
///         .critical()
///         .interval(Duration::from_secs(5))
///         .thresholds(3, 2)
///         .tag("intake"),
/// )?;
/// # Ok::<(), health_core::Error>(())
/// ```
#[must_use = "a registration does nothing until it is registered"]
pub struct Registration {
    pub(crate) spec: Spec,
    pub(crate) check: Arc<dyn Check>,
    configs: Vec<CheckConfig>,
}

impl Registration {
    /// Registers `check` as `name`: non-critical, for health and readiness,
    /// every 10 s, timeout 10 s, thresholds 1 and 1, a history of 100.
    pub fn new(name: impl Into<String>, check: impl Check) -> Self {
        Self {
            spec: Spec::new(name),
            check: Arc::new(check),
            configs: Vec::new(),
        }
    }

    /// The options.
    pub fn spec(&self) -> &Spec {
        &self.spec
    }

    /// The check itself, to be run as a part of another one; see [`run_isolated`](crate::integration::run_isolated).
    pub fn check(&self) -> &Arc<dyn Check> {
        &self.check
    }

    /// Replaces the check by one that `wrap` makes from it, with the same options.
    ///
    /// # Examples
    ///
    /// ```
    /// use async_trait::async_trait;
    /// use health_core::{Check, CheckContext, Outcome, Registration, Status, check_fn};
    /// # use std::sync::Arc;
    ///
    /// struct NeverUnhealthy(Arc<dyn Check>);
    ///
    /// #[async_trait]
    /// impl Check for NeverUnhealthy {
    ///     async fn check(&self, cx: &CheckContext) -> Outcome {
    ///         let outcome = self.0.check(cx).await;
    ///         let status = outcome.status().min(Status::Degraded);
    ///         outcome.with_status(status)
    ///     }
    /// }
    ///
    /// let registration = check_fn("mail", |_| async { false }).wrap(NeverUnhealthy);
    /// ```
    pub fn wrap<C: Check>(self, wrap: impl FnOnce(Arc<dyn Check>) -> C) -> Self {
        Self {
            check: Arc::new(wrap(self.check)),
            ..self
        }
    }

    /// The same check under another name.
    pub fn named(mut self, name: impl Into<String>) -> Self {
        self.spec.name = name.into();
        self
    }

    common_options!();

    /// Runs in the background once every `interval`.
    pub fn interval(mut self, interval: Duration) -> Self {
        self.spec.interval = interval;
        self.raise_interval()
    }

    /// The shortest interval; a shorter one is raised to `min`. For a check that must not run
    /// more often, such as one that queries a public server. It applies to the schedule alone:
    /// [`Health::run_now`](crate::Health::run_now) still runs the check.
    ///
    /// # Examples
    ///
    /// ```
    /// use std::time::Duration;
    /// use health_core::check_fn;
    ///
    /// let minute = Duration::from_secs(60);
    /// let quota = check_fn("quota", |_| async { true }).min_interval(minute);
    /// let hasty = quota.interval(Duration::from_secs(1));
    /// assert_eq!(hasty.spec().interval, minute);
    /// ```
    pub fn min_interval(mut self, min: Duration) -> Self {
        self.spec.min_interval = min;
        self.raise_interval()
    }

    fn raise_interval(mut self) -> Self {
        // Zero stays zero, so that `register` refuses it.
        if !self.spec.interval.is_zero() {
            self.spec.interval = self.spec.interval.max(self.spec.min_interval);
        }
        self
    }

    /// How soon a result that disagrees with the status is checked again, so that
    /// [`thresholds`](Self::thresholds) cost seconds and not intervals; 2 s by default, or the
    /// interval if that is shorter. Each pause is up to a quarter shorter, so that replicas do
    /// not run at the same time, and never shorter than [`min_interval`](Self::min_interval). A run
    /// that hangs takes its timeout in addition.
    ///
    /// By default a check that counts for liveness is not repeated quickly: it has time to
    /// recover before a restart. To disable the repetition for any check, set it to the check's
    /// interval.
    pub fn confirm_interval(mut self, interval: Duration) -> Self {
        self.spec.confirm_interval = Some(interval);
        self
    }

    /// How long one run may take.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.spec.timeout = timeout;
        self
    }

    /// `down` worse results in a row lower the status, `up` better ones raise it. The first
    /// result applies at once. The report shows the latest result in any case.
    pub fn thresholds(mut self, down: u32, up: u32) -> Self {
        self.spec.thresholds = Thresholds { down, up };
        self
    }

    /// Waits this long before the first run.
    pub fn initial_delay(mut self, delay: Duration) -> Self {
        self.spec.initial_delay = delay;
        self
    }

    /// Delays each start by a varying time below `jitter`.
    pub fn jitter(mut self, jitter: Duration) -> Self {
        self.spec.jitter = jitter;
        self
    }

    /// A result older than this is stale; by default 3 × interval + timeout + jitter.
    pub fn max_age(mut self, max_age: Duration) -> Self {
        self.spec.max_age = Some(max_age);
        self
    }

    /// It sends no requests, and only observes what the service does anyway.
    pub fn passive(mut self) -> Self {
        self.spec.kind = Kind::Passive;
        self
    }

    /// It is shown, but does not run or count until it is enabled.
    pub fn disabled(mut self) -> Self {
        self.spec.enabled = false;
        self
    }

    /// Overrides options with those of the service's configuration. The configuration also wins over options that
    /// are set after this call. [`Health::register`](crate::Health::register) validates the result.
    pub fn configure(mut self, config: &CheckConfig) -> Self {
        self.configs.push(config.clone());
        self.apply_configs()
    }

    pub(crate) fn apply_configs(mut self) -> Self {
        for config in &self.configs {
            config.apply(&mut self.spec);
        }
        self.raise_interval()
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registration")
            .field("spec", &self.spec)
            .finish_non_exhaustive()
    }
}
