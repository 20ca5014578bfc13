//! SQLite: real files.
#![allow(
    clippy::disallowed_methods,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking, and reads the real clock for its deadlines"
)]

mod check;
#[cfg(target_os = "linux")]
mod connections;
mod store;
