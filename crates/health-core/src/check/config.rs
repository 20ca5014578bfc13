//! The options of a check that come from the service's configuration.

#[cfg(feature = "deserialize")]
mod section;

use std::time::Duration;

#[cfg(feature = "deserialize")]
use crate::integration::duration;
use crate::model::spec::Spec;
use crate::model::status::Impact;

/// The options of a check as the service's configuration gives them. Deserialize it with the
/// `deserialize` feature, and pass it to [`CheckExt::configure`](crate::CheckExt::configure).
///
/// A missing key keeps the value that the code or the check has set, and so does an empty section.
/// An unknown key is an error.
///
/// | key | value |
/// |---|---|
/// | `impact` | `"critical"`, `"non_critical"` or `"informational"` |
/// | `interval`, `timeout` | the time between runs, and the limit of one run, such as `"5s"` |
/// | `confirm_interval` | the interval while a result disagrees with the status |
/// | `initial_delay`, `jitter` | the delay of the first run, and the longest random delay of each run |
/// | `max_age` | the age at which a result is stale |
/// | `thresholds.down`, `thresholds.up` | how many consecutive failures, or successes, change the status |
/// | `history` | how many runs are kept |
/// | `enabled` | `true` or `false` |
///
/// # Examples
///
/// ```
/// # #[cfg(feature = "deserialize")] {
/// use health_core::{CheckConfig, CheckExt, Impact, check_fn};
///
/// let config: CheckConfig = serde_json::from_str(r#"{"interval": "5s"}"#)?;
/// let check = check_fn("queue", |_| async { true }).critical().configure(&config);
/// assert_eq!(check.spec().interval().as_secs(), 5);
/// assert_eq!(check.spec().impact(), Impact::Critical);
/// # }
/// # Ok::<(), serde_json::Error>(())
/// ```
// The type exists without the feature, because `CheckExt` names it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckConfig {
    impact: Option<Impact>,
    interval: Option<Duration>,
    timeout: Option<Duration>,
    confirm_interval: Option<Duration>,
    initial_delay: Option<Duration>,
    jitter: Option<Duration>,
    max_age: Option<Duration>,
    thresholds: Option<ThresholdsConfig>,
    history: Option<usize>,
    enabled: Option<bool>,
}

#[cfg(feature = "deserialize")]
crate::deserialize_section!(CheckConfig, CheckKeys);

/// How the keys of a [`CheckConfig`] are read.
#[cfg(feature = "deserialize")]
#[derive(serde::Deserialize)]
#[serde(remote = "CheckConfig", default = "CheckConfig::default")]
#[serde(deny_unknown_fields)]
struct CheckKeys {
    impact: Option<Impact>,
    #[serde(with = "duration")]
    interval: Option<Duration>,
    #[serde(with = "duration")]
    timeout: Option<Duration>,
    #[serde(with = "duration")]
    confirm_interval: Option<Duration>,
    #[serde(with = "duration")]
    initial_delay: Option<Duration>,
    #[serde(with = "duration")]
    jitter: Option<Duration>,
    #[serde(with = "duration")]
    max_age: Option<Duration>,
    thresholds: Option<ThresholdsConfig>,
    history: Option<usize>,
    enabled: Option<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(
    feature = "deserialize",
    derive(serde::Deserialize),
    serde(deny_unknown_fields, expecting = "the keys `down` and `up`")
)]
struct ThresholdsConfig {
    down: Option<u32>,
    up: Option<u32>,
}

impl CheckConfig {
    pub(crate) fn apply(&self, spec: &mut Spec) {
        spec.impact = self.impact.unwrap_or(spec.impact);
        if let Some(interval) = self.interval {
            spec.set_interval(interval);
        }
        spec.timeout = self.timeout.unwrap_or(spec.timeout);
        spec.confirm_interval = self.confirm_interval.or(spec.confirm_interval);
        spec.initial_delay = self.initial_delay.unwrap_or(spec.initial_delay);
        spec.jitter = self.jitter.unwrap_or(spec.jitter);
        spec.max_age = self.max_age.or(spec.max_age);
        if let Some(thresholds) = &self.thresholds {
            spec.thresholds.down = thresholds.down.unwrap_or(spec.thresholds.down);
            spec.thresholds.up = thresholds.up.unwrap_or(spec.thresholds.up);
        }
        spec.history = self.history.unwrap_or(spec.history);
        spec.enabled = self.enabled.unwrap_or(spec.enabled);
    }
}
