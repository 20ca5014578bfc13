//! Replication lag: levels, conditions, forecasts and alerts.
//!
//! ```
//! use std::time::Duration;
//! use health_core::Health;
//! use health_lag::{FollowerSpec, LagMonitor, Sample};
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let monitor = LagMonitor::builder()
//!     .warning(Duration::from_secs(5))
//!     .critical(Duration::from_secs(30))
//!     .build()?;
//! monitor.start()?; // notices in time that samples fail to arrive
//!
//! // Push the positions of leader and follower wherever both are known.
//! let follower = monitor.follower(FollowerSpec::new("standby-1").of("primary"))?;
//! follower.push(Sample::new(132_651_720, 132_651_720))?;
//!
//! let health = Health::new();
//! health.register(follower.check())?; // critical: unhealthy; warning: degraded
//!
//! let status = follower.status().ok_or("unregistered")?;
//! assert_eq!(status.explain(), "caught up"); // or "lag 12.3 s, growing 0.61 s/s, reaches 30 s in 29 s (22–41 s)"
//! let forecast = follower.forecast(Duration::from_secs(30)); // the lag then, and an interval
//! let alerts = monitor.alerts().since(1); // numbered; or a stream: monitor.subscribe()
//! let statistics = monitor.statistics(); // all followers in numbers
//! # Ok(()) }
//! ```
//!
//! The example `lag_demo` draws [this plot][plot] of a follower that is slowed, stopped and resumed.
//! `lag_replay` replays a recorded trace, and `postgres_lag` watches a real primary.
//!
//! [plot]: https://github.com/health-toolkit/health/blob/main/docs/images/lag_demo.svg
//!
//! # How it works
//!
//! - **Lag** is the age of the oldest entry that is not applied yet. It follows from positions, and
//!   from when the leader was at which position. Beyond the known history of the leader the lag is a
//!   lower bound.
//! - **Level** and [`Condition`] are separate: a follower may be stalled at a normal lag.
//! - A follower without samples has no data, which is unhealthy.
//! - **Forecasts** answer "if it goes on like this, when?". They extend the current pace. While the pace
//!   does not change, neither do they.
//! - Memory is bounded: less than 2 KiB for a follower and 16 KiB for a leader, at any rate of samples.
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
//! let monitor = LagMonitor::new();
//! // `standby-1` must be there. Others are registered when the primary names them.
//! let polling = monitor.poll("db1", primary).expect("standby-1").start()?;
//! # Ok(()) }
//! ```
//!
//! # Features
//!
//! | feature | brings | crates it adds on Linux |
//! |---|---|---|
//! | (none) | everything that is not listed below | none besides those of `health-core` |
//! | `prometheus` | [`LagCollector`] | `prometheus` |
//! | `openraft` | [followers of a Raft leader](openraft::OpenraftLeader) | 44: `openraft`, … |
//!
//! # Known limits
//!
//! - After the process was suspended, followers have no data until their next sample.
//! - If a source reads the position of the leader before that of the follower, the follower may seem to
//!   be ahead.

mod alerts;
mod breach;
mod check;
mod clock;
mod convert;
mod events;
mod explain;
mod follower;
mod forecast;
mod level;
#[cfg(feature = "prometheus")]
mod metrics;
mod monitor;
#[cfg(feature = "openraft")]
pub mod openraft;
mod policy;
mod polling;
mod position;
mod rates;
mod sample;
mod section;
mod source;
mod statistics;
mod status;
mod timeline;
mod tracker;

pub use alerts::{ActiveAlert, Alert, AlertEvent, AlertKind, AlertPage, Alerts};
pub use events::{LagEvent, LagSubscription, Transition};
pub use follower::{Follower, FollowerSpec, RegisterFollowerError};
pub use forecast::{Crossing, Forecast};
pub use level::{Condition, Conditions, FollowerState, Level};
#[cfg(feature = "prometheus")]
pub use metrics::LagCollector;
pub use monitor::{LagMonitor, NoRuntime};
pub use policy::{LagMonitorBuilder, LagPolicy, PolicyError};
pub use polling::{PollError, PollState, PollWatch, Poller, Polling};
pub use rates::Rates;
pub use sample::{Lag, Sample, SampleError};
pub use source::{FollowerReading, LagSource, LeaderReading, Readings, SourceError};
pub use statistics::Statistics;
pub use status::FollowerStatus;
