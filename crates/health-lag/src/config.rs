//! The options of a monitor and its pollers in the service's configuration.

use std::collections::BTreeMap;
use std::time::Duration;

use health_core::integration::duration::deserialize as duration;
use serde::de::IntoDeserializer;
use serde::{Deserialize, Deserializer};

use crate::limits::Limits;
use crate::monitor::follower::valid_name;
use crate::policy::LagPolicy;

/// Overrides for the limits of a monitor. The keys are the fields of [`LagPolicy`]. A missing key changes nothing,
/// and an unknown key is an error.
///
/// # Examples
///
/// ```
/// use health_lag::{LagConfig, LagMonitor};
///
/// let config: LagConfig = serde_json::from_str(
///     r#"{"warning": "2s", "followers": {"delayed": {"warning": "65m", "critical": "2h"}}}"#,
/// )?;
/// # let health = health_core::Health::new();
/// let monitor = LagMonitor::builder(&health).configure(&config).build()?;
/// assert_eq!(monitor.policy().warning.as_secs(), 2);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LagConfig {
    #[serde(deserialize_with = "duration")]
    warning: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    critical: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    stalled: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    silence: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    pending: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    resolve_after: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    cooldown: Option<Duration>,
    warning_backlog: Option<u64>,
    critical_backlog: Option<u64>,
    hysteresis: Option<f64>,
    prediction: Option<DurationOrOff>,
    followers: BTreeMap<String, Limits>,
}

impl LagConfig {
    pub(crate) fn apply(&self, mut policy: LagPolicy) -> LagPolicy {
        policy.warning = self.warning.unwrap_or(policy.warning);
        policy.critical = self.critical.unwrap_or(policy.critical);
        policy.stalled = self.stalled.unwrap_or(policy.stalled);
        policy.silence = self.silence.unwrap_or(policy.silence);
        policy.pending = self.pending.unwrap_or(policy.pending);
        policy.resolve_after = self.resolve_after.unwrap_or(policy.resolve_after);
        policy.cooldown = self.cooldown.unwrap_or(policy.cooldown);
        policy.hysteresis = self.hysteresis.unwrap_or(policy.hysteresis);
        policy.warning_backlog = self.warning_backlog.or(policy.warning_backlog);
        policy.critical_backlog = self.critical_backlog.or(policy.critical_backlog);
        policy.prediction = self.prediction.map_or(policy.prediction, |it| it.0);
        for (name, given) in &self.followers {
            let limits = policy.followers.entry(valid_name(name)).or_default();
            limits.warning = given.warning.or(limits.warning);
            limits.critical = given.critical.or(limits.critical);
            limits.warning_backlog = given.warning_backlog.or(limits.warning_backlog);
            limits.critical_backlog = given.critical_backlog.or(limits.critical_backlog);
        }
        policy
    }
}

/// Overrides for the options of a [`Poller`](crate::Poller): `interval`, `timeout`, `max_backoff`, `retire_after` and
/// `min_followers`. A missing key changes nothing, and an unknown key is an error.
///
/// # Examples
///
/// ```
/// use health_lag::{LagMonitor, LagSource, PollConfig};
///
/// # fn example(monitor: LagMonitor, source: impl LagSource) -> Result<(), Box<dyn std::error::Error>> {
/// let config: PollConfig = serde_json::from_str(r#"{"interval": "5s", "min_followers": 2}"#)?;
/// monitor.poll("primary", source).configure(&config).start()?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PollConfig {
    #[serde(deserialize_with = "duration")]
    pub(crate) interval: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    pub(crate) timeout: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    pub(crate) max_backoff: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    pub(crate) retire_after: Option<Duration>,
    pub(crate) min_followers: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct DurationOrOff(Option<Duration>);

impl<'de> Deserialize<'de> for DurationOrOff {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        match String::deserialize(from)?.as_str() {
            "off" => Ok(Self(None)),
            text => duration(text.into_deserializer()).map(Self),
        }
    }
}
