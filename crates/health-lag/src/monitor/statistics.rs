//! Statistics over all followers of a monitor.

use std::time::Duration;

use serde::Serialize;

use crate::alert::level::{Condition, FollowerState, Level};
use crate::convert::{optional_seconds, seconds};

/// A summary of all followers of a monitor, from
/// [`LagMonitor::statistics`](crate::LagMonitor::statistics).
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Statistics {
    /// The number of followers.
    pub followers: u64,
    /// The number of followers at the normal level.
    pub normal: u64,
    /// The number of followers at the warning level.
    pub warning: u64,
    /// The number of followers at the critical level.
    pub critical: u64,
    /// The number of followers whose lag is unknown, because they have no data or are ahead of
    /// their leader.
    pub unknown: u64,
    /// The number of stalled followers.
    pub stalled: u64,
    /// The number of followers without data.
    pub no_data: u64,
    /// The number of followers that are ahead of their leader.
    pub follower_ahead: u64,
    /// The number of followers that were reset within their last few samples.
    pub reset: u64,
    /// The mean of the known lags; `None` if there are none.
    #[serde(serialize_with = "optional_seconds", rename = "mean_lag_seconds")]
    pub mean: Option<Duration>,
    /// The highest known lag; `None` if no lag is known.
    #[serde(serialize_with = "optional_seconds", rename = "max_lag_seconds")]
    pub max: Option<Duration>,
    /// The median of the known lags; `None` if there are none.
    #[serde(serialize_with = "optional_seconds", rename = "p50_lag_seconds")]
    pub p50: Option<Duration>,
    /// The 99th percentile of the known lags; `None` if there are none.
    #[serde(serialize_with = "optional_seconds", rename = "p99_lag_seconds")]
    pub p99: Option<Duration>,
    /// The number of samples so far, including those of followers that are no longer registered.
    pub samples: u64,
    /// The number of times that a follower's level has changed.
    pub level_changes: u64,
    /// The number of alerts that the list dropped because it was full.
    pub alerts_dropped: u64,
    /// The time since the monitor was created.
    #[serde(serialize_with = "seconds", rename = "uptime_seconds")]
    pub uptime: Duration,
}

impl Statistics {
    /// Counts followers, each by its state and its lag, if that is known.
    pub(crate) fn count(
        followers: impl IntoIterator<Item = (FollowerState, Option<Duration>)>,
    ) -> Self {
        let mut statistics = Self::default();
        let mut lags = Vec::new();
        for (state, lag) in followers {
            statistics.followers += 1;
            let level = match (lag, state.level) {
                (None, _) => &mut statistics.unknown,
                (_, Level::Normal) => &mut statistics.normal,
                (_, Level::Warning) => &mut statistics.warning,
                (_, Level::Critical) => &mut statistics.critical,
            };
            *level += 1;

            for condition in state.conditions.iter() {
                let count = match condition {
                    Condition::Stalled => &mut statistics.stalled,
                    Condition::NoData => &mut statistics.no_data,
                    Condition::FollowerAhead => &mut statistics.follower_ahead,
                    Condition::Reset => &mut statistics.reset,
                };
                *count += 1;
            }
            lags.extend(lag);
        }

        lags.sort_unstable();
        statistics.p50 = percentile(&lags, 50);
        statistics.p99 = percentile(&lags, 99);
        statistics.max = lags.last().copied();
        let sum = lags.iter().copied().reduce(Duration::saturating_add);
        let count = u32::try_from(lags.len()).ok();
        statistics.mean = sum.zip(count).map(|(sum, count)| sum / count);
        statistics
    }
}

/// A percentile by the nearest-rank method; `None` if there are no values.
fn percentile(sorted: &[Duration], percent: usize) -> Option<Duration> {
    let rank = (sorted.len() * percent).div_ceil(100);
    sorted.get(rank.checked_sub(1)?).copied()
}
