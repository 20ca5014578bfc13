//! A check whose result a test sets, to test how a service reacts.
//!
//! Enable the `testing` feature in `[dev-dependencies]`. With tokio's paused time a test of minutes
//! takes no time:
//!
//! ```
//! use std::time::Duration;
//! use health_core::{CheckExt, Health, Outcome, Probe, testing};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // In a test: #[tokio::test(start_paused = true)] async fn …
//! # tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?.block_on(async {
//! let (check, database) = testing::manual("database", Outcome::healthy());
//! let health = Health::new();
//! health.register(check.critical().interval(Duration::from_secs(15)))?;
//! health.start()?;
//! tokio::time::sleep(Duration::from_secs(1)).await;
//! assert!(health.verdict(Probe::Ready).passing);
//!
//! database.set(Outcome::unhealthy("connection refused"));
//! tokio::time::sleep(Duration::from_secs(16)).await;
//! assert!(!health.verdict(Probe::Ready).passing);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?; Ok(()) }
//! ```

use std::future::ready;
use std::sync::{Arc, Mutex};

use crate::check::closure::check_fn;
use crate::check::registration::Registration;
use crate::model::outcome::Outcome;
use crate::sync::lock;

/// A handle that sets the outcome of a check made by [`manual`]. Clones control the same check.
#[derive(Clone, Debug)]
pub struct Manual(Arc<Mutex<Outcome>>);

/// Creates a check that returns `outcome` until its handle sets another one.
///
/// The node sees a new outcome at the next run: wait for the schedule, or call
/// [`Health::run_now`](crate::Health::run_now).
pub fn manual(name: impl Into<String>, outcome: impl Into<Outcome>) -> (Registration, Manual) {
    let outcome = Arc::new(Mutex::new(outcome.into()));
    let handle = Manual(Arc::clone(&outcome));
    let check = check_fn(name, move |_| ready(lock(&outcome).clone()));
    (check, handle)
}

impl Manual {
    /// Sets the outcome of all further runs.
    pub fn set(&self, outcome: impl Into<Outcome>) {
        *lock(&self.0) = outcome.into();
    }
}
