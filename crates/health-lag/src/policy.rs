//! The limits of a monitor, and their validation.

use std::time::Duration;

use serde::Serialize;

use crate::convert::{optional_seconds, seconds};

/// The longest time that a policy accepts: 10 years.
const MAX_DURATION: Duration = Duration::from_hours(24 * 3_653);

/// The limits of a monitor. [`LagMonitorBuilder`](crate::LagMonitorBuilder) sets them.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct LagPolicy {
    /// The lag at which the level becomes warning; 5 s by default.
    #[serde(serialize_with = "seconds", rename = "warning_seconds")]
    pub warning: Duration,
    /// The lag at which the level becomes critical; 30 s by default.
    #[serde(serialize_with = "seconds", rename = "critical_seconds")]
    pub critical: Duration,
    /// A level ends once the lag is this share below its limit; 0.1 by default.
    pub hysteresis: f64,
    /// A follower that is behind and makes no progress for this time, and for 3 intervals between
    /// samples, is stalled; 10 s by default.
    #[serde(serialize_with = "seconds", rename = "stalled_seconds")]
    pub stalled: Duration,
    /// A follower without a sample for this time, and for 3 intervals, has no data; 10 s by default.
    /// Before the second sample an interval of 10 s is assumed.
    #[serde(serialize_with = "seconds", rename = "silence_seconds")]
    pub silence: Duration,
    /// A warning, a predicted breach and a follower ahead of its leader fire once they have held for
    /// this time; 2 s by default. A critical lag, a stall and missing data fire at once.
    #[serde(serialize_with = "seconds", rename = "pending_seconds")]
    pub pending: Duration,
    /// A firing alert resolves once its condition has been over for this time; 5 s by default.
    #[serde(serialize_with = "seconds", rename = "resolve_after_seconds")]
    pub resolve_after: Duration,
    /// After an alert fired or escalated, it does not fire again for this time unless it is worse;
    /// 60 s by default. If the condition still holds after the cooldown, the alert fires again.
    #[serde(serialize_with = "seconds", rename = "cooldown_seconds")]
    pub cooldown: Duration,
    /// A breach of the critical limit is predicted up to this time ahead; 60 s by default, `None` for
    /// no predictions.
    #[serde(serialize_with = "optional_seconds", rename = "prediction_seconds")]
    pub prediction: Option<Duration>,
}

impl Default for LagPolicy {
    fn default() -> Self {
        Self {
            warning: Duration::from_secs(5),
            critical: Duration::from_secs(30),
            hysteresis: 0.1,
            stalled: Duration::from_secs(10),
            silence: Duration::from_secs(10),
            pending: Duration::from_secs(2),
            resolve_after: Duration::from_secs(5),
            cooldown: Duration::from_mins(1),
            prediction: Some(Duration::from_mins(1)),
        }
    }
}

impl LagPolicy {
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
        Ok(())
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
        ] {
            assert!(error.contains(word), "{error}");
        }
        assert_eq!(LagPolicy::default().validate(), Ok(()));
    }
}
