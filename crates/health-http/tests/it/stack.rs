//! The whole stack: a server with real checks, under load, with hostile clients and with checks
//! that misbehave.
//!
//! `transport` tests the limits of the server alone, and `service` the responses without a socket.

#![allow(
    clippy::disallowed_methods,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking, and its clients live in threads of the test"
)]

mod addresses;
mod events;
#[cfg(target_os = "linux")]
mod faulty_checks;
pub(crate) mod golden;
mod load;
mod mutated;
mod mutation;
mod negotiation;
mod node;
#[cfg(unix)]
mod process;
#[cfg(feature = "prometheus")]
mod scrape;
mod secrecy;
mod stall;
#[cfg(unix)]
mod suspension;
