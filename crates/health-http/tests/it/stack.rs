//! The whole stack: a server with real checks, under load, with hostile clients and with checks
//! that misbehave.
//!
//! `src/server/tests` tests the limits of the server alone, and `service` the responses without a
//! socket.

#![allow(
    clippy::disallowed_methods,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking, and its clients live in threads of the test"
)]

mod events;
#[cfg(target_os = "linux")]
mod faulty_checks;
pub(crate) mod golden;
mod host;
mod load;
mod negotiation;
mod node;
#[cfg(unix)]
mod process;
mod secrecy;
mod stall;
#[cfg(unix)]
mod suspension;
