//! The options of a monitor and of single followers.

use std::collections::BTreeMap;
use std::time::Duration;

#[cfg(feature = "deserialize")]
use health_core::integration::duration;

use crate::name::valid_name;

/// The options of a [`LagMonitor`](crate::LagMonitor), or of one follower. `None` selects the default; for a
/// follower, it selects the monitor's value.
///
/// The feature `deserialize` reads the options from a configuration, with times such as `"500ms"` or `"2h"`. An
/// unknown key is an error.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_lag::{LagMonitor, LagOptions};
///
/// let delayed = LagOptions {
///     warning: Some(Duration::from_secs(3_900)),
///     critical: Some(Duration::from_secs(5_400)),
///     ..LagOptions::default()
/// };
/// let options = LagOptions {
///     critical: Some(Duration::from_secs(20)),
///     followers: [("delayed-1h".to_owned(), delayed)].into(),
///     ..LagOptions::default()
/// };
/// # let health = health_core::Health::new();
/// let monitor = LagMonitor::with_options(&health, options)?;
/// let status = monitor.follower("delayed-1h")?.status().unwrap();
/// assert_eq!(status.critical.as_secs(), 5_400);
/// # Ok::<(), health_lag::LagError>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(
    feature = "deserialize",
    derive(serde::Deserialize),
    serde(default, deny_unknown_fields)
)]
pub struct LagOptions {
    /// The lag at which the level becomes warning; 5 s by default. A level ends 10 % below its limit.
    ///
    /// A follower whose limit is above the monitor's may be delayed on purpose: until its lag reaches the limit,
    /// standing still does not count as a stall.
    #[cfg_attr(feature = "deserialize", serde(with = "duration"))]
    pub warning: Option<Duration>,
    /// The lag at which the level becomes critical; 30 s by default.
    #[cfg_attr(feature = "deserialize", serde(with = "duration"))]
    pub critical: Option<Duration>,
    /// The backlog at which the level becomes warning; none by default. The backlog is what the follower has
    /// not applied, or what the leader retains for it if that is more. Its unit is that of the positions: bytes
    /// for PostgreSQL and Redis.
    pub warning_backlog: Option<u64>,
    /// The backlog at which the level becomes critical; none by default.
    pub critical_backlog: Option<u64>,
    /// A follower that is behind and makes no progress for this time, and for 3 intervals between
    /// samples, is stalled, which is critical. The default is the critical limit, and at least 10 s.
    #[cfg_attr(feature = "deserialize", serde(with = "duration"))]
    pub stalled: Option<Duration>,
    /// A follower without a sample for this time, and for 3 intervals, has no data; 10 s by default.
    /// Before the second sample an interval of 10 s is assumed.
    #[cfg_attr(feature = "deserialize", serde(with = "duration"))]
    pub silence: Option<Duration>,
    /// After an alert fired, it does not fire again for this time unless it is worse; 60 s by default.
    /// If the condition still holds after the cooldown, a suppressed alert fires.
    #[cfg_attr(feature = "deserialize", serde(with = "duration"))]
    pub cooldown: Option<Duration>,
    /// How far ahead the lag and a breach of the critical limit are predicted; 60 s by default. A breach
    /// raises an alert once the lag has reached the warning limit, and never with a horizon of zero.
    #[cfg_attr(feature = "deserialize", serde(with = "duration"))]
    pub horizon: Option<Duration>,
    /// How far back the history of a follower reaches; 5 min by default.
    #[cfg_attr(feature = "deserialize", serde(with = "duration"))]
    pub retention: Option<Duration>,
    /// The options of single followers, by name. A name may be spelled as its source does, and includes the
    /// poller's prefix. These options cannot have `followers` themselves.
    pub followers: BTreeMap<String, LagOptions>,
}

impl LagOptions {
    /// Takes the options that are not set from `fallback`, also those of each follower. `configured.or(in_code)`
    /// lets a configuration override the service's own values.
    #[must_use]
    pub fn or(self, fallback: Self) -> Self {
        let mut followers = fallback.followers;
        for (name, options) in self.followers {
            let same = followers
                .keys()
                .find(|it| valid_name(it) == valid_name(&name));
            let fallback = same.cloned().and_then(|it| followers.remove(&it));
            followers.insert(name, options.or(fallback.unwrap_or_default()));
        }
        Self {
            warning: self.warning.or(fallback.warning),
            critical: self.critical.or(fallback.critical),
            warning_backlog: self.warning_backlog.or(fallback.warning_backlog),
            critical_backlog: self.critical_backlog.or(fallback.critical_backlog),
            stalled: self.stalled.or(fallback.stalled),
            silence: self.silence.or(fallback.silence),
            cooldown: self.cooldown.or(fallback.cooldown),
            horizon: self.horizon.or(fallback.horizon),
            retention: self.retention.or(fallback.retention),
            followers,
        }
    }
}
