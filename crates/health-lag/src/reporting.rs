//! Describes the monitor's check, log and metrics. This module has only documentation.
//!
//! # The check
//!
//! The `lag` check runs every second, and reports the worst follower or source. It can only degrade
//! the node, unless you make it critical with [`LagMonitor::with_check`]. Its details are the
//! [`FollowerStatus`] of the worst follower.
//!
//! | the check is | if a follower | or if a source |
//! |---|---|---|
//! | unhealthy | has a critical lag or backlog, has stalled, has been stopped for [`LagOptions::silence`], is ahead of its leader, has no data, or has no sample yet | has never responded, has never listed enough followers, or has failed or listed too few followers for [`LagOptions::silence`] |
//! | degraded | is at the warning level, has just stopped, was reset, has an unknown lag, or has no sample from the last poll | failed its last poll, listed too few followers, named a follower that the monitor refused, or finds the primary in place of the only replica |
//!
//! A follower that is already [stopped](crate::Sample::stopped()) at its first sample makes the
//! check unhealthy at once, because it may have been stopped for a long time. The same applies to
//! its first sample after it had no data.
//!
//! Each source says which followers are [`Expected`]. If no follower is expected, the check is
//! healthy without any. A critical check also keeps a starting node unready until the lag of its
//! followers is known; see [`LagMonitor::with_check`].
//!
//! # The log
//!
//! The monitor logs one line for each [`Alert`]. A critical alert is an error, and any other is a
//! warning. A resolved alert is logged at the info level, or at the debug level if it was a
//! prediction. The monitor also logs when a source starts or stops failing.
//!
//! The check does not repeat these lines. But a critical check logs each change of its status,
//! because that explains a change of readiness.
//!
//! ```text
//!  WARN standby is 6.6 s behind (warning at 5 s) alert="lag"
//! ERROR standby is 30 s behind (critical at 30 s) alert="lag"
//!  INFO standby has caught up resolved="lag"
//! ```
//!
//! # Metrics
//!
//! Names that end in `_total` are counters, and the others are gauges.
//!
//! | metric | meaning |
//! |---|---|
//! | `health_lag_seconds{follower}` | the lag at the last sample, or its lower bound; absent while it is unknown |
//! | `health_lag_behind{follower}` | how many positions or entries are not applied yet |
//! | `health_lag_level{follower}` | the [`Level`]: 0 is normal, 1 is warning and 2 is critical |
//! | `health_lag_condition{follower,condition}` | 1 while the [`Condition`] holds, otherwise 0 |
//! | `health_lag_last_sample_age_seconds{follower}` | the age of the last sample |
//! | `health_lag_breach_predicted{follower}` | 1 while the lag has reached the warning limit and is predicted to become critical; 0 otherwise, and without data |
//! | `health_lag_breach_in_seconds{follower}` | the time until the lag is critical at the current rate; 0 if it already is, and absent if it never will be |
//! | `health_lag_forecast_seconds{follower,bound}` | the [`Forecast`] for the horizon, with the `lower`, `likely` and `upper` bounds; absent while the lag is unknown |
//! | `health_lag_followers{level}` | the number of followers that are `normal`, `warning`, `critical` or `unknown` |
//! | `health_lag_max_seconds` | the highest known lag; absent while no lag is known |
//! | `health_lag_followers_missing{leader}` | how many [required](crate::Expected::AtLeast) followers the leader's sources do not list |
//! | `health_lag_followers_not_shown` | the number of followers without series, since only the 1,000 least healthy get them |
//! | `health_lag_samples_total` | samples that were taken |
//! | `health_lag_level_changes_total` | changes of a follower's level |
//! | `health_lag_alerts_total{kind,event}` | alerts, where `event` is `firing` or `resolved` |
//! | `health_lag_alerts_dropped_total` | alerts that were dropped from the list because it was full |
//! | `health_lag_source_up{leader}` | 1 if the last poll of each of the leader's sources succeeded, otherwise 0 |
//!
//! [`Alert`]: crate::Alert
//! [`Condition`]: crate::Condition
//! [`Expected`]: crate::Expected
//! [`FollowerStatus`]: crate::FollowerStatus
//! [`Forecast`]: crate::Forecast
//! [`LagMonitor::with_check`]: crate::LagMonitor::with_check
//! [`LagOptions::silence`]: crate::LagOptions::silence
//! [`Level`]: crate::Level
