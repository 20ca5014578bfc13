//! The validated options that apply to a follower, with defaults and inherited values filled in.

use std::collections::HashMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use health_core::integration::util::HumanDuration;

use crate::name::valid_name;
use crate::options::LagOptions;

/// The longest time that an option accepts: 10 years.
const MAX_DURATION: Duration = Duration::from_hours(87672);

/// The values of [`LagOptions`] that are in effect.
#[derive(Clone, Debug)]
pub(crate) struct LagPolicy {
    pub(crate) warning: Duration,
    pub(crate) critical: Duration,
    pub(crate) warning_backlog: Option<u64>,
    pub(crate) critical_backlog: Option<u64>,
    pub(crate) stalled: Option<Duration>,
    pub(crate) silence: Duration,
    pub(crate) cooldown: Duration,
    pub(crate) horizon: Duration,
    pub(crate) retention: Duration,
    /// Below this lag, a follower that applies nothing is not stuck, because it is delayed on
    /// purpose.
    pub(crate) delay: Duration,
}

impl LagPolicy {
    /// Fills in the defaults, or returns what is wrong with the options.
    pub(crate) fn new(options: &LagOptions) -> Result<Self, String> {
        let policy = Self {
            warning: options.warning.unwrap_or(Duration::from_secs(5)),
            critical: options.critical.unwrap_or(Duration::from_secs(30)),
            warning_backlog: options.warning_backlog,
            critical_backlog: options.critical_backlog,
            stalled: options.stalled,
            silence: options.silence.unwrap_or(Duration::from_secs(10)),
            cooldown: options.cooldown.unwrap_or(Duration::from_secs(60)),
            horizon: options.horizon.unwrap_or(Duration::from_secs(60)),
            retention: options.retention.unwrap_or(Duration::from_mins(5)),
            delay: Duration::ZERO,
        };
        policy.validate().map(|()| policy)
    }

    /// The policies of the followers that have their own options, by the name in their status.
    /// `self` is the policy of `monitor`.
    pub(crate) fn of_followers(
        &self,
        mut monitor: LagOptions,
    ) -> Result<HashMap<String, Arc<Self>>, String> {
        let mut policies = HashMap::new();
        for (name, options) in mem::take(&mut monitor.followers) {
            let policy = self
                .of_follower(options, &monitor)
                .map_err(|problem| format!("follower `{name}`: {problem}"))?;
            let earlier = policies.insert(valid_name(&name), Arc::new(policy));
            if earlier.is_some() {
                return Err(format!(
                    "follower `{name}`: its options are set twice, in different spellings"
                ));
            }
        }
        Ok(policies)
    }

    /// The policy of a follower whose `options` override those of `monitor`.
    fn of_follower(&self, options: LagOptions, monitor: &LagOptions) -> Result<Self, String> {
        if !options.followers.is_empty() {
            return Err("only the monitor has the option `followers`".to_owned());
        }
        let mut policy = Self::new(&options.or(monitor.clone()))?;
        if policy.warning > self.warning {
            policy.delay = policy.warning;
        }
        Ok(policy)
    }

    /// The critical backlog of a follower whose leader drops its log beyond `max_retained`. A
    /// configured limit above that would be reached only after the loss.
    pub(crate) fn critical_backlog(&self, max_retained: Option<u64>) -> Option<u64> {
        let Some(max_retained) = max_retained else {
            return self.critical_backlog;
        };
        let reachable = self.critical_backlog.filter(|own| *own <= max_retained);
        Some(reachable.unwrap_or(max_retained.div_ceil(2)))
    }

    /// Lags that differ by less than this count as equal in a forecast, in seconds.
    pub(crate) fn tolerance(&self) -> f64 {
        self.warning.as_secs_f64() / 20.0
    }

    fn validate(&self) -> Result<(), String> {
        for (option, given, may_be_zero) in [
            ("warning", self.warning, false),
            ("critical", self.critical, false),
            ("stalled", self.stalled.unwrap_or(self.critical), false),
            ("silence", self.silence, false),
            ("cooldown", self.cooldown, true),
            ("horizon", self.horizon, true),
            ("retention", self.retention, false),
        ] {
            if given > MAX_DURATION {
                let given = HumanDuration(given);
                return Err(format!("`{option}` is {given}; the maximum is 10 years"));
            }
            if given.is_zero() && !may_be_zero {
                return Err(format!("`{option}` must be more than 0"));
            }
        }
        if self.warning >= self.critical {
            return Err(format!(
                "the warning limit {} is not below the critical limit {}",
                HumanDuration(self.warning),
                HumanDuration(self.critical)
            ));
        }
        let backlogs = [Some(0), self.warning_backlog, self.critical_backlog];
        if !backlogs.iter().flatten().is_sorted_by(|a, b| a < b) {
            return Err("expected 0 < `warning_backlog` < `critical_backlog`".into());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Default for LagPolicy {
        fn default() -> Self {
            Self::new(&LagOptions::new()).unwrap()
        }
    }

    /// In seconds, with three leap days.
    const TEN_YEARS: u64 = 315_619_200;

    fn refused(change: fn(&mut LagOptions)) -> String {
        let mut options = LagOptions::default();
        change(&mut options);
        let policy = LagPolicy::new(&options);
        policy
            .and_then(|policy| policy.of_followers(options))
            .unwrap_err()
    }

    fn follower<'a>(options: &'a mut LagOptions, name: &str) -> &'a mut LagOptions {
        options.followers.entry(name.to_owned()).or_default()
    }

    #[test]
    fn the_error_names_the_option_that_is_invalid() {
        const ZERO: Option<Duration> = Some(Duration::ZERO);
        const MAX: Option<Duration> = Some(Duration::MAX);
        const TOO_LONG: Option<Duration> = Some(Duration::from_secs(TEN_YEARS + 1));
        const CRITICAL: Option<Duration> = Some(Duration::from_secs(30));
        for (error, word) in [
            (refused(|options| options.warning = ZERO), "`warning`"),
            (refused(|options| options.critical = MAX), "`critical`"),
            (
                refused(|options| options.warning = CRITICAL),
                "not below the critical",
            ),
            (refused(|options| options.stalled = ZERO), "`stalled`"),
            (refused(|options| options.silence = ZERO), "`silence`"),
            (refused(|options| options.horizon = MAX), "`horizon`"),
            (refused(|options| options.retention = ZERO), "`retention`"),
            (refused(|options| options.cooldown = MAX), "`cooldown`"),
            (
                refused(|options| options.silence = TOO_LONG),
                "the maximum is 10 years",
            ),
            (
                refused(|options| options.critical_backlog = Some(0)),
                "backlog",
            ),
            (
                refused(|options| follower(options, "b").warning = CRITICAL),
                "`b`: the warning limit",
            ),
            (
                refused(|options| _ = follower(follower(options, "b"), "c")),
                "`b`: only the monitor",
            ),
            (
                refused(|options| {
                    follower(options, "a b");
                    follower(options, "a_b");
                }),
                "set twice",
            ),
        ] {
            assert!(error.contains(word), "{error}");
        }
    }

    #[test]
    fn half_of_what_the_leader_retains_is_critical_unless_an_own_limit_comes_in_time() {
        for (own, max_retained, expected) in [
            (None, None, None),
            (Some(70), None, Some(70)),
            (None, Some(100), Some(50)),
            (Some(10), Some(100), Some(10)),
            (Some(100), Some(100), Some(100)),
            (Some(101), Some(100), Some(50)),
        ] {
            let policy = LagPolicy {
                critical_backlog: own,
                ..LagPolicy::default()
            };
            assert_eq!(policy.critical_backlog(max_retained), expected, "{own:?}");
        }
    }

    #[test]
    fn a_follower_with_a_higher_warning_limit_is_delayed_on_purpose() {
        for (warning, delay, tolerance) in [(2, 0, 0.1), (5, 0, 0.25), (3_600, 3_600, 180.0)] {
            let options = LagOptions::new()
                .warning(Duration::from_secs(warning))
                .critical(Duration::from_secs(TEN_YEARS));
            let monitor = LagOptions::new().for_follower("b", options);
            let policy = &LagPolicy::default().of_followers(monitor).unwrap()["b"];
            assert_eq!(policy.delay.as_secs(), delay, "{warning} s");
            assert!((policy.tolerance() - tolerance).abs() < 1e-9, "{warning} s");
        }
    }
}
