//! The checks as a service uses them: registered in a node, against real systems and servers.
//!
//! Limits and messages are covered by unit tests.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::disallowed_methods,
    reason = "tests read the clock for their timeouts"
)]

mod details;
#[cfg(feature = "testing")]
mod distributed;
mod gauge;
#[cfg(feature = "http")]
mod net;
#[cfg(feature = "passive")]
mod passive;
#[cfg(feature = "process")]
mod process;
mod runtime;
mod support;
#[cfg(feature = "system")]
mod system;
#[cfg(feature = "testing")]
mod testing;
#[cfg(feature = "time")]
mod time;
mod wrap;

#[allow(unused_imports, reason = "a feature may be disabled")]
use health_testkit::{authority, harness, server};
