//! Shutdowns within a process, with paused time where time matters.
//!
//! Signals and the end of the process are tested with the examples.
#![allow(
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::disallowed_methods,
    reason = "tests spawn what they stop, and read the paused clock"
)]

mod axum;
mod critical;
mod deadlines;
mod journal;
mod lifecycle;
mod log;
#[cfg(feature = "prometheus")]
mod metrics;
mod panics;
mod requested;
mod section;
mod steps;

use std::time::Duration;

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
