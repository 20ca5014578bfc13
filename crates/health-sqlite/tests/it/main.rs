//! SQLite: real files.
#![allow(
    clippy::disallowed_methods,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking, and reads the real clock for its deadlines"
)]

mod check;
mod store;
