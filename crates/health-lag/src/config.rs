//! The options of a poller and of a monitor in the service's configuration.

use std::collections::BTreeMap;
use std::time::Duration;

use health_core::deserialize_section;
use health_core::integration::duration::deserialize as duration;
use serde::{Deserialize, Deserializer};

use crate::options::LagOptions;

/// The options of a [`Poller`](crate::Poller) in the service's configuration. Pass them to
/// [`Poller::configure`](crate::Poller::configure), so that operators can change them without a new
/// build.
///
/// The keys are `interval`, `timeout` and `min_followers`. The last one overrides the
/// [number of followers](crate::Expected::AtLeast) that the source expects. A missing key changes
/// nothing, and an unknown key is an error.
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
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PollConfig {
    pub(crate) interval: Option<Duration>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) min_followers: Option<usize>,
}

deserialize_section!(PollConfig, PollKeys);

/// How the keys of a [`PollConfig`] are read.
#[derive(Deserialize)]
#[serde(remote = "PollConfig", default = "PollConfig::default")]
#[serde(deny_unknown_fields)]
struct PollKeys {
    #[serde(deserialize_with = "duration")]
    interval: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    timeout: Option<Duration>,
    min_followers: Option<usize>,
}

deserialize_section!(LagOptions, LagKeys);

/// How the keys of [`LagOptions`] are read.
#[derive(Deserialize)]
#[serde(remote = "LagOptions", default = "LagOptions::default")]
#[serde(deny_unknown_fields)]
struct LagKeys {
    #[serde(deserialize_with = "duration")]
    warning: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    critical: Option<Duration>,
    warning_backlog: Option<u64>,
    critical_backlog: Option<u64>,
    #[serde(deserialize_with = "duration")]
    stalled: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    silence: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    cooldown: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    horizon: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    retention: Option<Duration>,
    #[serde(deserialize_with = "followers")]
    followers: BTreeMap<String, LagOptions>,
}

fn followers<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, LagOptions>, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}
