//! Graceful shutdown: readiness fails, requests are finished, queues are flushed and pools closed, in order
//! and within a deadline.
//!
//! ```no_run
//! use axum::{Router, routing::get};
//! use health_core::Health;
//! use health_shutdown::{Shutdown, ShutdownReport};
//! use tokio::net::TcpListener;
//!
//! #[tokio::main]
//! async fn main() -> Result<ShutdownReport, Box<dyn std::error::Error>> {
//!     let health = Health::new();
//!     let shutdown = Shutdown::new(&health)?;
//!     let app = Router::new().route("/", get(|| async { "hello" }));
//!     let listener = TcpListener::bind("127.0.0.1:8080").await?;
//!     Ok(shutdown.serve(|stop| axum::serve(listener, app).with_graceful_shutdown(stop)).await)
//! }
//! ```
//!
//! [`serve`](Shutdown::serve) starts the node. On SIGTERM readiness fails at once. The server keeps running for the
//! [drain delay](ShutdownBuilder::drain_delay), 5 s, so that load balancers notice. Then `stop` completes, and the
//! server finishes its requests. If all this takes longer than the [deadline](ShutdownBuilder::deadline), 25 s, a
//! watchdog ends the process with exit code 124, even if every thread of the runtime is blocked.
//!
//! # Steps
//!
//! A service with several parts [adds](Shutdown::add_step) a [`Step`] for each to a [`Phase`]. Each step has a
//! deadline. A step that fails, panics or hangs does not keep the others from running, and the report says how each
//! ended.
//!
//! # Triggers
//!
//! A shutdown begins with a [signal](Signals), a [request](Shutdown::request), a failed
//! [worker](Shutdown::spawn_worker) or [startup task](Shutdown::spawn_startup), and optionally with a
//! [panic](ShutdownBuilder::on_panic) or a [critical check](CriticalPolicy) that keeps failing.
//!
//! # Exit codes
//!
//! | code | meaning |
//! |---|---|
//! | 0 | every step succeeded |
//! | 70 | a failed start, worker or critical check began the shutdown |
//! | 71 | a step failed, panicked or was aborted, or a panic began the shutdown |
//! | 124 | the deadline passed, also while the process exited after a clean shutdown |
//! | 130, 131 | a SIGINT (Ctrl-C) or SIGQUIT during the shutdown ended the process |
//!
//! # Tests
//!
//! A test starts and stops a service exactly as `main` does, with [`Shutdown::request`] in place of the signal. The
//! watchdog spares the test binary: see [`Shutdown`].
//!
//! # Metrics
//!
//! The node gets the extension `shutdown`, with the report as its JSON, and these metrics:
//!
//! | metric | type | meaning |
//! |---|---|---|
//! | `health_shutdown_phase{phase}` | gauge | 1 for the current phase, 0 for the others |
//! | `health_shutdown_elapsed_seconds` | gauge | time since the shutdown began; 0 before |
//! | `health_shutdown_steps_left` | gauge | steps that have not ended |
//! | `health_shutdown_critical_failures_total` | counter | confirmed failures of critical checks and workers |
//! | `health_shutdown_dry_runs_total` | counter | critical failures that were only logged, in a dry run |
//! | `health_shutdown_vetoes_total` | counter | vetoes of guards |
//!
//! # Features
//!
//! - `actix`: `Shutdown::serve_actix`, for actix-web
//! - `deserialize`: `ShutdownConfig`, for options from the service's configuration
//! - `systemd`: `ShutdownBuilder::systemd`
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "actix")]
mod actix;
mod builder;
mod clock;
#[cfg(feature = "deserialize")]
mod config;
mod error;
mod extension;
mod log;
mod output;
mod ownership;
mod plan;
mod progress;
mod report;
mod run;
mod server;
mod shutdown;
mod startup;
mod state;
mod step;
#[cfg(all(feature = "systemd", unix))]
mod systemd;
mod triggers;
mod watchdog;

#[cfg(feature = "actix")]
pub use actix::ActixServer;
pub use builder::ShutdownBuilder;
#[cfg(feature = "deserialize")]
pub use config::ShutdownConfig;
pub use error::Error;
pub use health_core::integration::{TaskOutput, Worker};
pub use health_core::model::Phase;
pub use report::{
    EXIT_CRITICAL, EXIT_DEADLINE, EXIT_STEP, Reason, ShutdownReport, StepReport, StepResult,
};
pub use server::StopSignal;
pub use shutdown::Shutdown;
pub use step::{Step, StepContext};
pub use triggers::policy::CriticalPolicy;
pub use triggers::signals::Signals;
