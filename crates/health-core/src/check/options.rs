//! The options of a check, as an extension trait.

use std::time::Duration;

use crate::check::config::CheckConfig;
use crate::check::registration::Registration;
use crate::model::hysteresis::Thresholds;
use crate::model::spec::{Budget, Spec};
use crate::model::status::{Impact, Kind, Probe, Probes};

/// The options of any check: a closure, a custom [`Check`](crate::Check) or a ready-made one.
///
/// Each method turns the check into a [`Registration`], so these options come after those that are specific to a
/// ready-made check.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_core::{CheckExt, Health, check_fn};
///
/// let queue = check_fn("queue", |_| async { true })
///     .critical()
///     .interval(Duration::from_secs(30))
///     .thresholds(3, 2);
/// Health::new().register(queue)?;
/// # Ok::<(), health_core::Error>(())
/// ```
pub trait CheckExt: Into<Registration> {
    /// Registers the check under another name.
    fn named(self, name: impl Into<String>) -> Registration {
        edit(self, |spec| spec.name = name.into())
    }

    /// Describes the check for people, in at most 512 bytes.
    fn description(self, description: impl Into<String>) -> Registration {
        edit(self, |spec| spec.description = description.into())
    }

    /// The node is not ready until the check has passed once, and while it fails.
    fn critical(self) -> Registration {
        self.impact(Impact::Critical)
    }

    /// The check can only degrade the node. This is the default.
    fn non_critical(self) -> Registration {
        self.impact(Impact::NonCritical)
    }

    /// The check is shown, but does not count.
    fn informational(self) -> Registration {
        self.impact(Impact::Informational)
    }

    /// Sets the check's impact on the node.
    fn impact(self, impact: Impact) -> Registration {
        edit(self, |spec| spec.impact = impact)
    }

    /// The check counts for these probes, instead of health and readiness. Without [`Probe::Ready`], a critical check
    /// holds readiness only until its first result.
    fn probes(self, probes: Probes) -> Registration {
        edit(self, |spec| spec.set_probes(probes))
    }

    /// The check counts for liveness too: while it is unhealthy, liveness fails. Use it only for faults that a
    /// restart repairs. A dependency in liveness is a restart loop.
    fn live(self) -> Registration {
        edit(self, |spec| spec.probes = spec.probes.with(Probe::Live))
    }

    /// Readiness and the startup probe fail until the check has passed once.
    fn startup(self) -> Registration {
        edit(self, |spec| spec.probes = spec.probes.with(Probe::Startup))
    }

    /// While the check fails, the node becomes unready only if at most `budget` of the replicas fail it too. The check
    /// must be [`critical`](Self::critical), and the node must have joined a cluster.
    fn within(self, budget: Budget) -> Registration {
        edit(self, |spec| spec.budget = Some(budget))
    }

    /// Runs the check once every `interval`; 5 s by default.
    ///
    /// While its status is unhealthy, the check is also retried after 1 s, 2 s, 4 s and so on, up to `interval` or a
    /// minute, whichever is shorter. Each pause is up to a quarter shorter, so that replicas do not retry at the same
    /// time. [`min_interval`](Self::min_interval) still applies.
    fn interval(self, interval: Duration) -> Registration {
        edit(self, |spec| spec.interval = interval)
    }

    /// Sets the shortest time between two runs, for a check that must not run more often, such as one that queries
    /// a public server. A shorter interval is raised to `min`. [`Health::run_now`](crate::Health::run_now) still runs
    /// the check.
    fn min_interval(self, min: Duration) -> Registration {
        edit(self, |spec| spec.min_interval = min)
    }

    /// Sets how soon a result that disagrees with the status is checked again, so that
    /// [`thresholds`](Self::thresholds) cost seconds and not intervals; 2 s by default, or the
    /// interval if that is shorter. Each pause is up to a quarter shorter, so that replicas do
    /// not run at the same time, and never shorter than [`min_interval`](Self::min_interval). A run
    /// that hangs takes its timeout in addition.
    ///
    /// By default a check that counts for liveness is not repeated quickly: it has time to
    /// recover before a restart. To disable the repetition for any check, set it to the check's
    /// interval. An unhealthy check is [retried](Self::interval) in either case.
    fn confirm_interval(self, interval: Duration) -> Registration {
        edit(self, |spec| spec.confirm_interval = Some(interval))
    }

    /// Limits the time of one run; 5 s by default.
    fn timeout(self, timeout: Duration) -> Registration {
        edit(self, |spec| spec.timeout = timeout)
    }

    /// A run that takes `degraded` or longer is degraded at best, and one that takes `unhealthy` or longer is
    /// unhealthy. With `Duration::MAX` for `unhealthy`, only the [`timeout`](Self::timeout) fails a slow run.
    fn latency_limits(self, degraded: Duration, unhealthy: Duration) -> Registration {
        edit(self, |spec| {
            spec.latency_limits = Some((degraded, unhealthy));
        })
    }

    /// `down` worse results in a row lower the status, `up` better ones raise it. The first
    /// result applies at once. The report shows the latest result in any case.
    fn thresholds(self, down: u32, up: u32) -> Registration {
        edit(self, |spec| spec.thresholds = Thresholds { down, up })
    }

    /// Waits this long before the first run.
    fn initial_delay(self, delay: Duration) -> Registration {
        edit(self, |spec| spec.initial_delay = delay)
    }

    /// Delays each run by a random time below `jitter`.
    fn jitter(self, jitter: Duration) -> Registration {
        edit(self, |spec| spec.jitter = jitter)
    }

    /// A result older than this is stale; by default 3 × interval + timeout + jitter.
    fn max_age(self, max_age: Duration) -> Registration {
        edit(self, |spec| spec.max_age = Some(max_age))
    }

    /// Keeps this many past results: 100 by default, at most 10,000, and at least the last one.
    fn history(self, runs: usize) -> Registration {
        edit(self, |spec| spec.history = runs)
    }

    /// Adds a tag, by which groups find the check.
    fn tag(self, tag: impl Into<String>) -> Registration {
        edit(self, |spec| spec.tags.push(tag.into()))
    }

    /// Marks a check that sends no requests, and only observes what the service does anyway.
    fn passive(self) -> Registration {
        edit(self, |spec| spec.kind = Kind::Passive)
    }

    /// The check is shown, but does not run or count until it is enabled.
    fn disabled(self) -> Registration {
        edit(self, |spec| spec.enabled = false)
    }

    /// Overrides options with those of the service's configuration. The configuration also wins over options that
    /// are set after this call. [`Health::register`](crate::Health::register) validates the result.
    fn configure(self, config: &CheckConfig) -> Registration {
        let mut registration = self.into();
        registration.configs.push(config.clone());
        edit(registration, |_| {})
    }
}

impl<T: Into<Registration>> CheckExt for T {}

/// Changes an option, and then applies those that take precedence: the configuration and the minimum interval.
fn edit(check: impl Into<Registration>, change: impl FnOnce(&mut Spec)) -> Registration {
    let mut registration = check.into();
    let Registration { spec, configs, .. } = &mut registration;
    change(spec);
    for config in configs {
        config.apply(spec);
    }
    // Zero stays zero, so that `register` refuses it.
    if !spec.interval.is_zero() {
        spec.interval = spec.interval.max(spec.min_interval);
    }
    registration
}

#[cfg(test)]
#[allow(unreachable_pub, reason = "a ready-made check of this test alone")]
mod tests {
    use std::time::Duration;

    use crate::{CheckExt, Impact, Probe, Probes, Registration, check_fn};

    struct Ready;

    impl From<Ready> for Registration {
        fn from(_: Ready) -> Self {
            check_fn("ready-made", |_| async {}).timeout(Duration::from_secs(7))
        }
    }

    #[test]
    fn each_option_is_set_and_the_defaults_of_the_check_stay() {
        let second = Duration::from_secs(1);
        let spec = |registration: Registration| registration.spec;
        assert_eq!(spec(Ready.named("other")).name, "other");
        assert_eq!(spec(Ready.description("words")).description, "words");
        assert_eq!(spec(Ready.critical()).impact, Impact::Critical);
        assert_eq!(spec(Ready.non_critical()).impact, Impact::NonCritical);
        assert_eq!(spec(Ready.informational()).impact, Impact::Informational);
        assert_eq!(spec(Ready.probes(Probes::NONE)).probes, Probes::NONE);
        assert!(spec(Ready.live()).probes.contains(Probe::Live));
        let only_live = spec(Ready.live().probes(Probes::NONE));
        assert_eq!(only_live.probes, Probes::NONE.with(Probe::Live));
        assert!(spec(Ready.startup()).probes.contains(Probe::Startup));
        assert_eq!(spec(Ready.interval(second)).interval, second);
        assert_eq!(spec(Ready.timeout(second)).timeout, second);
        assert_eq!(spec(Ready.thresholds(3, 2)).thresholds.down, 3);
        let confirming = spec(Ready.confirm_interval(second));
        assert_eq!(confirming.confirm_interval, Some(second));
        assert_eq!(spec(Ready.initial_delay(second)).initial_delay, second);
        assert_eq!(spec(Ready.jitter(second)).jitter, second);
        assert_eq!(spec(Ready.max_age(second)).max_age, Some(second));
        assert_eq!(spec(Ready.history(5)).history, 5);
        assert_eq!(spec(Ready.tag("intake")).tags, ["intake"]);
        assert!(!spec(Ready.disabled()).enabled);
        assert_eq!(
            spec(Ready.impact(Impact::Critical)).impact,
            Impact::Critical
        );
        assert!(
            spec(Ready.within(crate::model::Budget::new(0.3)))
                .budget
                .is_some()
        );
        // The defaults of the check stay.
        let empty = crate::CheckConfig::default();
        assert_eq!(spec(Ready.configure(&empty)), spec(Ready.into()));
        assert_eq!(spec(Ready.critical()).timeout, Duration::from_secs(7));
    }
}
