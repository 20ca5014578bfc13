//! The limits of one follower.

use std::time::Duration;

#[cfg(feature = "deserialize")]
use health_core::integration::duration::deserialize as duration;
use serde::Serialize;

use crate::convert::optional_seconds;

/// The limits of one follower. A limit that is not set is that of the [monitor](crate::LagPolicy).
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_lag::{LagMonitor, Limits};
///
/// let minutes = |count: u64| Duration::from_secs(60 * count);
/// # let health = health_core::Health::new();
/// let monitor = LagMonitor::builder(&health)
///     .limits("delayed-1h", Limits::new().warning(minutes(65)).critical(minutes(90)))
///     .limits("debezium", Limits::new().critical_backlog(10 << 30))
///     .build()?;
/// # Ok::<(), health_lag::BuildError>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(
    feature = "deserialize",
    derive(serde::Deserialize),
    serde(default, deny_unknown_fields)
)]
#[must_use = "limits do nothing until they are given to a builder"]
pub struct Limits {
    #[serde(
        serialize_with = "optional_seconds",
        rename(serialize = "warning_seconds")
    )]
    #[cfg_attr(feature = "deserialize", serde(deserialize_with = "duration"))]
    pub(crate) warning: Option<Duration>,
    #[serde(
        serialize_with = "optional_seconds",
        rename(serialize = "critical_seconds")
    )]
    #[cfg_attr(feature = "deserialize", serde(deserialize_with = "duration"))]
    pub(crate) critical: Option<Duration>,
    pub(crate) warning_backlog: Option<u64>,
    pub(crate) critical_backlog: Option<u64>,
}

impl Limits {
    /// The limits of the monitor.
    pub fn new() -> Self {
        Self::default()
    }

    /// The lag at which the level becomes warning.
    ///
    /// A limit above that of the monitor allows a delay: until the lag reaches it, standing still counts
    /// neither as a stall nor as the start of a breach.
    pub fn warning(mut self, lag: Duration) -> Self {
        self.warning = Some(lag);
        self
    }

    /// The lag at which the level becomes critical.
    pub fn critical(mut self, lag: Duration) -> Self {
        self.critical = Some(lag);
        self
    }

    /// The [backlog](crate::LagPolicy::warning_backlog) at which the level becomes warning.
    pub fn warning_backlog(mut self, size: u64) -> Self {
        self.warning_backlog = Some(size);
        self
    }

    /// The [backlog](crate::LagPolicy::warning_backlog) at which the level becomes critical.
    pub fn critical_backlog(mut self, size: u64) -> Self {
        self.critical_backlog = Some(size);
        self
    }
}
