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

mod custom_server;
mod distributed;
mod gauge;
mod input;
mod net;
mod passive;
mod server_timing;
mod support;
mod system;
mod testing;
mod time;
mod validation;

use health_testkit::{authority, harness, server};
