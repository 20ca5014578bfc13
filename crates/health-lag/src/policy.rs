//! The limits of a monitor, and their validation.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::convert::{optional_seconds, seconds};
use crate::limits::Limits;

/// The longest time that a policy accepts: 10 years.
const MAX_DURATION: Duration = Duration::from_secs(24 * 3_653 * 3_600);

/// The limits of a monitor. [`LagMonitorBuilder`](crate::LagMonitorBuilder) sets and validates them.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct LagPolicy {
    /// The lag at which the level becomes warning; 5 s by default.
    #[serde(serialize_with = "seconds", rename(serialize = "warning_seconds"))]
    pub warning: Duration,
    /// The lag at which the level becomes critical; 30 s by default.
    #[serde(serialize_with = "seconds", rename(serialize = "critical_seconds"))]
    pub critical: Duration,
    /// The backlog at which the level becomes warning; none by default. The backlog is what the follower has
    /// not applied, or what the leader retains for it if that is more. Its unit is that of the positions: bytes
    /// for PostgreSQL and Redis.
    pub warning_backlog: Option<u64>,
    /// The backlog at which the level becomes critical; none by default.
    pub critical_backlog: Option<u64>,
    /// Other limits for some followers, by the name in their status.
    pub followers: BTreeMap<String, Limits>,
    /// A level ends once the lag is this share below its limit; 0.1 by default.
    pub hysteresis: f64,
    /// A follower that is behind and makes no progress for this time, and for 3 intervals between
    /// samples, is stalled; 10 s by default.
    #[serde(serialize_with = "seconds", rename(serialize = "stalled_seconds"))]
    pub stalled: Duration,
    /// A follower without a sample for this time, and for 3 intervals, has no data; 10 s by default.
    /// Before the second sample an interval of 10 s is assumed.
    #[serde(serialize_with = "seconds", rename(serialize = "silence_seconds"))]
    pub silence: Duration,
    /// A warning, a predicted breach and a follower ahead of its leader fire once they have held for
    /// this time; 2 s by default. A critical lag, a stall and missing data fire at once.
    #[serde(serialize_with = "seconds", rename(serialize = "pending_seconds"))]
    pub pending: Duration,
    /// A firing alert resolves once its condition has been over for this time; 5 s by default.
    #[serde(
        serialize_with = "seconds",
        rename(serialize = "resolve_after_seconds")
    )]
    pub resolve_after: Duration,
    /// After an alert fired or escalated, it does not fire again for this time unless it is worse;
    /// 60 s by default. If the condition still holds after the cooldown, the alert fires again.
    #[serde(serialize_with = "seconds", rename(serialize = "cooldown_seconds"))]
    pub cooldown: Duration,
    /// A breach of the critical limit is predicted up to this time ahead; 60 s by default, `None` for
    /// no predictions (`"off"` in a configuration).
    #[serde(
        serialize_with = "optional_seconds",
        rename(serialize = "prediction_seconds")
    )]
    pub prediction: Option<Duration>,
    /// Up to this lag a follower may stand still on purpose.
    #[serde(skip)]
    pub(crate) delay: Duration,
}

impl Default for LagPolicy {
    fn default() -> Self {
        Self {
            warning: Duration::from_secs(5),
            critical: Duration::from_secs(30),
            warning_backlog: None,
            critical_backlog: None,
            followers: BTreeMap::new(),
            delay: Duration::ZERO,
            hysteresis: 0.1,
            stalled: Duration::from_secs(10),
            silence: Duration::from_secs(10),
            pending: Duration::from_secs(2),
            resolve_after: Duration::from_secs(5),
            cooldown: Duration::from_secs(60),
            prediction: Some(Duration::from_secs(60)),
        }
    }
}

impl LagPolicy {
    /// The policy of a follower that has other limits.
    pub(crate) fn for_follower(&self, name: &str) -> Option<Self> {
        self.followers.get(name).map(|limits| self.with(limits))
    }

    fn with(&self, limits: &Limits) -> Self {
        Self {
            warning: limits.warning.unwrap_or(self.warning),
            critical: limits.critical.unwrap_or(self.critical),
            warning_backlog: limits.warning_backlog.or(self.warning_backlog),
            critical_backlog: limits.critical_backlog.or(self.critical_backlog),
            followers: BTreeMap::new(),
            delay: limits
                .warning
                .filter(|it| *it > self.warning)
                .unwrap_or_default(),
            ..*self
        }
    }

    /// Lags that differ by less than this count as equal in a forecast, in seconds.
    pub(crate) fn tolerance(&self) -> f64 {
        self.warning.as_secs_f64() / 20.0
    }

    pub(crate) fn validate(&self) -> Result<(), BuildError> {
        let prediction = self.prediction.unwrap_or(MAX_DURATION);
        for (what, given, may_be_zero) in [
            ("the warning limit", self.warning, false),
            ("the critical limit", self.critical, false),
            ("the time to a stall", self.stalled, false),
            ("the silence", self.silence, false),
            ("the time of predictions", prediction, false),
            ("the pending time", self.pending, true),
            ("the time to resolve", self.resolve_after, true),
            ("the cooldown", self.cooldown, true),
        ] {
            if given > MAX_DURATION || (given.is_zero() && !may_be_zero) {
                return Err(BuildError::Time { what, given });
            }
        }
        if self.warning >= self.critical {
            return Err(BuildError::Order {
                warning: self.warning,
                critical: self.critical,
            });
        }
        if !(0.0..=0.9).contains(&self.hysteresis) {
            return Err(BuildError::Hysteresis(self.hysteresis));
        }
        let backlogs = [Some(0), self.warning_backlog, self.critical_backlog];
        if !backlogs
            .iter()
            .flatten()
            .is_sorted_by(|lower, higher| lower < higher)
        {
            return Err(BuildError::Backlog);
        }
        self.followers.iter().try_for_each(|(name, limits)| {
            self.with(limits)
                .validate()
                .map_err(|error| BuildError::Follower {
                    name: name.clone(),
                    error: Box::new(error),
                })
        })
    }
}

/// Why a monitor cannot be built.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// A time is zero or too long.
    #[error("{what} is {given:?}; it must be more than 0 and at most 10 years")]
    Time {
        /// Which time.
        what: &'static str,
        /// The given value.
        given: Duration,
    },
    /// The warning limit is not below the critical one.
    #[error("the warning limit {warning:?} is not below the critical limit {critical:?}")]
    Order {
        /// The warning limit.
        warning: Duration,
        /// The critical limit.
        critical: Duration,
    },
    /// A limit on the backlog is zero, or the warning limit is not below the critical one.
    #[error(
        "limits on the backlog must be more than 0, and the warning limit below the critical one"
    )]
    Backlog,
    /// The limits of one follower are invalid.
    #[error("follower `{name}`: {error}")]
    Follower {
        /// The name of the follower.
        name: String,
        /// What is wrong with its limits.
        error: Box<BuildError>,
    },
    /// The hysteresis is out of range.
    #[error("the hysteresis is {0}; it must be from 0 to 0.9")]
    Hysteresis(f64),
    /// The capacity of the log of alerts is out of range.
    #[error("the log of alerts has room for {0}; it must be from 1 to 1000000")]
    AlertLog(usize),
    /// The node has a monitor already.
    #[error("the node has a lag monitor already; clone that one to add sources and followers")]
    Duplicate,
    /// The node refused the monitor's check.
    #[error(transparent)]
    Check(#[from] health_core::Error),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_names_the_value_that_is_out_of_range() {
        let refused = |change: fn(&mut LagPolicy)| {
            let mut policy = LagPolicy::default();
            change(&mut policy);
            policy.validate().unwrap_err().to_string()
        };
        for (error, word) in [
            (refused(|it| it.warning = Duration::ZERO), "warning limit"),
            (refused(|it| it.critical = Duration::MAX), "critical limit"),
            (
                refused(|it| it.warning = it.critical),
                "not below the critical",
            ),
            (refused(|it| it.hysteresis = f64::NAN), "hysteresis"),
            (refused(|it| it.hysteresis = 1.0), "hysteresis"),
            (refused(|it| it.stalled = Duration::ZERO), "stall"),
            (refused(|it| it.silence = Duration::ZERO), "silence"),
            (
                refused(|it| it.prediction = Some(Duration::ZERO)),
                "predictions",
            ),
            (refused(|it| it.cooldown = Duration::MAX), "cooldown"),
            (refused(|it| it.critical_backlog = Some(0)), "backlog"),
            (
                refused(|it| {
                    it.followers = [("b".to_owned(), Limits::new().warning(it.critical))].into();
                }),
                "`b`: the warning limit",
            ),
        ] {
            assert!(error.contains(word), "{error}");
        }
        assert_eq!(LagPolicy::default().validate(), Ok(()));
    }
}
