//! Runs health checks in the background, and answers probes from their results.
//!
//! `health-http` serves the answers, `health-checks` has ready-made checks.
//!
//! ```
//! use std::time::Duration;
//! use health_core::{CheckExt, Health, Outcome, Probe, ReporterSpec, check_fn};
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let health = Health::builder().node_id("node-1").version("1.4.2").build();
//!
//! // A check runs in the background.
//! health.register(
//!     check_fn("queue", |_| async { Outcome::healthy().detail("depth", 3) })
//!         .critical()
//!         .interval(Duration::from_secs(5)),
//! )?;
//! // A reporter is for a part of the service that knows its own state.
//! let ingest = health.reporter(ReporterSpec::new("ingest").critical())?;
//!
//! health.start()?;
//! ingest.set_healthy();
//! health.run_now("queue").await?;
//! assert!(health.verdict(Probe::Ready).passing);
//! # Ok(()) }
//! ```
//!
//! # From a result to a probe
//!
//! | subject | its data | its status |
//! |---|---|---|
//! | one run of a [`Check`], or one update by a [`Reporter`] | [`Outcome`] | [`Status`]: healthy, degraded or unhealthy |
//! | a check over time, with thresholds applied | [`CheckState`] | [`CheckStatus`]: also unknown, stopped, … |
//! | the node, with all its checks | [`Report`] | [`NodeStatus`]: also starting or stopping |
//! | a [`Probe`], such as readiness | [`Verdict`] | [`NodeStatus`], and whether it passes |
//!
//! # Guarantees
//!
//! - Without evidence there is no health: a check that has not run, hangs, panics, or whose result is too
//!   old is never healthy, even if the scheduler is dead.
//! - A probe never runs a check and never waits for one. Its cost does not depend on the number of checks.
//! - A check cannot harm the node: panics are caught (this needs `panic = "unwind"`), and a run that hangs is
//!   abandoned at its timeout.
//! - Each state of a check, of readiness and of liveness that lasts is logged by `tracing`, with its reason.
//! - Messages, details, histories and events are bounded, and what was dropped is counted.
//! - Credentials are removed before anything is stored, logged or served. This is best effort: see
//!   [`HealthBuilder::secret_key`].
//!
//! A shutdown manager, a lag monitor or a cluster attaches itself to the node as an [`extension`].
//!
//! The feature `testing` adds a check whose result a test sets. The feature `deserialize` reads a [`CheckConfig`] from
//! the service's configuration.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod check;
mod clock;
mod driver;
mod engine;
mod error;
pub mod extension;
mod health;
pub mod integration;
mod isolation;
mod log;
pub mod model;
mod reporter;
mod sanitize;
mod validate;
mod verdict;

#[cfg(feature = "testing")]
pub mod testing;

pub use check::blocking::blocking_fn;
pub use check::closure::{check_fn, check_fn_with_state};
pub use check::config::CheckConfig;
pub use check::options::CheckExt;
pub use check::registration::Registration;
pub use check::{Check, CheckContext};
pub use error::Error;
pub use health::Health;
pub use health::builder::HealthBuilder;
pub use health::subscription::Subscription;
pub use model::aggregation::Aggregation;
pub use model::event::{Event, EventKind};
pub use model::group::Group;
pub use model::outcome::{BoxError, Outcome};
pub use model::report::Report;
pub use model::state::CheckState;
pub use model::status::{CheckStatus, Impact, NodeStatus, Probe, Probes, Status};
pub use reporter::{Reporter, ReporterSpec};
pub use verdict::Verdict;
