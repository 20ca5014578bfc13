//! Tests the server over raw sockets, with shortened limits.

#![allow(
    clippy::disallowed_methods,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking, and its clients live in threads of the test"
)]

mod binding;
#[allow(dead_code, reason = "shared with the integration tests")]
#[path = "../../tests/it/client.rs"]
mod client;
mod closing;
mod endless;
mod eviction;
#[cfg(target_os = "linux")]
mod floods;
mod harness;
mod hostile;
mod limits;
mod mutated;
mod mutation;
mod own_thread;
mod requests;
#[cfg(feature = "prometheus")]
mod scrape;
