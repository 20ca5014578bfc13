//! Replication lag: prediction by linear regression, levels, alerts, a write throttle and read routing.
//!
//! ```
//! use health_core::Health;
//! use health_lag::{LagMonitor, Sample};
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let health = Health::new();
//! let monitor = LagMonitor::new(&health)?; // warning at 5 s, critical at 30 s; see `LagOptions`
//! health.start()?;
//!
//! // Push the positions of leader and follower wherever both are known.
//! let follower = monitor.follower_of("standby-1", "primary")?;
//! follower.push(Sample::new(132_651_720, 132_651_720))?;
//!
//! let status = follower.status().ok_or("unregistered")?;
//! assert_eq!(status.explain(), "caught up"); // or "lag 12.3 s, growing 0.61 s/s, predicted 48.9 s in 60 s, …"
//! let predicted = status.predicted; // the lag in 60 s, and an interval
//! let history = status.history(); // the lags of the last 5 minutes
//! let alerts = monitor.alerts(); // or as they happen: monitor.subscribe()
//! let statistics = monitor.statistics(); // all followers in numbers
//! # Ok(()) }
//! ```
//!
//! The monitor adds a [check](#the-check), [metrics](#metrics) and a section of the page to its node. It logs
//! alerts (at most 20 in 10 s), uses the node's redaction, and stops with the node. A node has one monitor.
//!
//! The example `lag_replay` replays a recorded trace.
//!
//! # The prediction
//!
//! A weighted linear regression fits a line to the samples `(t, lag)`, and extends it to the
//! [horizon](LagOptions::horizon):
//!
//! ```text
//! w         = seconds since the previous sample, at most 1; fades beyond a total of 60
//! t̄, mean   = Σ w t / Σ w,  Σ w lag / Σ w
//! slope     = Σ w (t − t̄)(lag − mean) / (Σ w (t − t̄)² + 0.25), at most 1 s/s
//! predicted = mean + slope · (now + horizon − t̄), at least 0
//! breach in = (critical − mean) / slope − (now − t̄)
//! ```
//!
//! The line starts anew when the rate changes, which a CUSUM test of the residuals detects. So the prediction
//! answers "if it goes on like this, when?", and is steady while the rate is.
//!
//! # How it works
//!
//! - **Lag** is the age of the oldest entry that is not applied yet. It follows from positions, and
//!   from when the leader was at which position.
//! - "Caught up" needs [`Evidence`] from the leader. Without it the lag is a lower bound.
//! - **Level** and [`Condition`] are separate: a follower may be stalled at a normal lag.
//! - A follower without samples has no data, which is unhealthy.
//! - Status, level and prediction use an **estimate**, interpolated between samples. Routing and the throttle
//!   use a **proof**: an upper bound, for which the leader's position dates from the start of its poll.
//! - Memory is bounded: less than 2 KiB for a follower and 16 KiB for a leader, at any rate of samples.
//!   A follower with unproven samples counts as both.
//!
//! # Sources
//!
//! A [`LagSource`] is polled into a monitor. Some are ready-made: those of a server are in its crate,
//! such as `health-postgres`, behind the feature `lag`. While a source fails, hangs or panics, its
//! followers have no data, never a lag of zero.
//!
//! ```no_run
//! use health_lag::{LagMonitor, LagSource};
//!
//! // For example `health_postgres::lag::PostgresPrimary::new(pool)`.
//! # fn begin(primary: impl LagSource) -> Result<(), Box<dyn std::error::Error>> {
//! # let health = health_core::Health::new();
//! let monitor = LagMonitor::new(&health)?;
//! // `standby-1` must be there. Others are registered when the primary names them.
//! monitor.poll("db1", primary).expect("standby-1").start()?;
//! # Ok(()) }
//! ```
//!
//! # Acting on lag
//!
//! - [`Throttle::ready`] paces a backfill.
//! - [`LagMonitor::followers_within`] returns the followers that may serve a read.
//! - [`Follower::wait_for`] waits until a follower has a write.
//!
//! # The check
//!
//! One check, `lag`, reports the worst follower or source every second. Its details are the [`FollowerStatus`]
//! of the worst follower. It can only degrade the node, unless [`LagMonitor::with_check`] makes it critical.
//!
//! | check | a follower | a source |
//! |---|---|---|
//! | unhealthy | critical lag or backlog, stalled, stopped, ahead of its leader, no data | has never responded, or fails for [`LagOptions::silence`] |
//! | degraded | warning, predicted breach, reset, lag not known yet, missing in the last poll | its last poll failed, or the monitor refused a follower |
//!
//! Otherwise the check is healthy, also without followers. [`Poller::expect`] and [`Poller::min_followers`]
//! require followers. [`LagOptions`] can be set per follower.
//!
//! A lost follower counts until a new one replaces it, it expires, or the leader changes; see [`LagMonitor::poll`].
//!
//! # Metrics
//!
//! | metric | kind | meaning |
//! |---|---|---|
//! | `health_lag_seconds{follower}` | gauge | the lag at the last sample, or its lower bound; absent while it is not known |
//! | `health_lag_behind{follower}` | gauge | positions or entries not applied yet |
//! | `health_lag_level{follower}` | gauge | 0 normal, 1 warning, 2 critical |
//! | `health_lag_condition{follower,condition}` | gauge | 1 while it holds, else 0 |
//! | `health_lag_last_sample_age_seconds{follower}` | gauge | how old the last sample is |
//! | `health_lag_breach_predicted{follower}` | gauge | 1 while a breach is predicted, else 0 |
//! | `health_lag_breach_in_seconds{follower}` | gauge | the time until the lag is critical, at the current rate; 0 if it is, absent if it will not be |
//! | `health_lag_forecast_seconds{follower,bound}` | gauge | the lag at the [horizon](LagOptions::horizon), by default 60 s after the last sample: `likely`, and the `lower` and `upper` end of the interval that holds it in about 9 of 10 cases at a constant rate; absent while the lag is not known |
//! | `health_lag_followers{level}` | gauge | `normal`, `warning`, `critical`, `unknown` |
//! | `health_lag_max_seconds` | gauge | the maximum of the known lags |
//! | `health_lag_followers_not_shown` | gauge | followers without series; the 1,000 least healthy have them |
//! | `health_lag_samples_total` | counter | samples taken |
//! | `health_lag_samples_refused_total` | counter | samples refused |
//! | `health_lag_level_changes_total` | counter | how often a level changed |
//! | `health_lag_alerts_total{kind,event}` | counter | alerts by `event`: `firing` or `resolved` |
//! | `health_lag_alerts_dropped_total` | counter | alerts that the list dropped because it was full |
//! | `health_lag_source_up{leader}` | gauge | 1 if the last poll of each source of the leader succeeded, else 0 |
//!
//! # Features
//!
//! | feature | brings | crates it adds on Linux |
//! |---|---|---|
//! | (none) | everything that is not listed below | none besides those of `health-core` |
//! | `deserialize` | `LagOptions` and `PollConfig` from the service's configuration | 1: `humantime` |
//! | `openraft` | [followers of a Raft leader](openraft::OpenraftLeader) | 44: `openraft`, … |
//!
//! # Known limits
//!
//! - After the process was suspended, followers have no data until their next sample.
//! - If a source reads the position of the leader before that of the follower, the follower may seem to
//!   be ahead.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod act;
mod alert;
mod clock;
#[cfg(feature = "deserialize")]
mod config;
mod convert;
mod error;
mod measure;
mod monitor;
mod node;
#[cfg(feature = "openraft")]
pub mod openraft;
mod options;
mod policy;
mod predict;

pub use act::selection::Selection;
pub use act::throttle::Throttle;
pub use act::wait::{UnprovableLag, WaitError};
pub use act::wait_for::Position;
pub use alert::level::{Condition, Conditions, Level};
pub use alert::{Alert, AlertEvent, AlertKind};
#[cfg(feature = "deserialize")]
pub use config::PollConfig;
pub use error::LagError;
pub use measure::polling::{Poller, Polling};
pub use measure::sample::{Evidence, Lag, Sample};
pub use measure::source::{FollowerReading, LagSource, PollState, Readings, SourceError};
pub use monitor::LagMonitor;
pub use monitor::follower::Follower;
pub use monitor::statistics::Statistics;
pub use monitor::status::FollowerStatus;
pub use options::LagOptions;
pub use predict::forecast::{Crossing, Forecast};
