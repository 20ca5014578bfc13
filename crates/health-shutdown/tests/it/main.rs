//! Shutdowns within a process, with paused time where time matters.
//!
//! `exits` runs child processes. The system tests cover signals.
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

mod aborted_workers;
mod attempts;
mod axum;
mod broken_log;
mod cancellation;
mod clones;
#[cfg(feature = "deserialize")]
mod config;
mod critical;
mod deadlines;
#[cfg(unix)]
mod exits;
mod extension;
mod fatal;
mod journal;
mod lifecycle;
mod log;
mod log_crate;
mod loops;
mod panics;
mod server_thread;
mod servers;
#[cfg(target_os = "linux")]
mod shortage;
mod spare_time;
mod startup;
mod steps;
mod tasks;
mod termination;
mod workers;

use std::time::Duration;

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
