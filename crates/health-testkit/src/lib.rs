//! Test support for this workspace: starts real servers, waits for conditions, and detects leaks.
#![allow(
    missing_debug_implementations,
    missing_docs,
    clippy::missing_errors_doc,
    reason = "the crate is not published"
)]
#![allow(
    clippy::disallowed_methods,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    clippy::new_without_default,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking, and reads the real clock for its deadlines"
)]

pub mod assertions;
pub mod authority;
pub mod cgroup;
#[cfg(feature = "cluster")]
pub mod cluster;
#[cfg(unix)]
pub mod conformance;
#[cfg(feature = "faults")]
pub mod faults;
#[cfg(unix)]
pub mod haproxy;
pub mod harness;
pub mod input;
#[cfg(feature = "lag")]
pub mod lag;
pub mod log;
#[cfg(all(unix, feature = "mysql"))]
pub mod mysql;
pub mod open_files;
#[cfg(unix)]
pub mod outage;
#[cfg(all(unix, feature = "postgres"))]
pub mod postgres;
pub mod proxy;
pub mod raw;
pub mod resolver;
#[cfg(unix)]
pub mod server;
#[cfg(target_os = "linux")]
pub mod shortage;
pub mod skip;
pub mod target;
#[cfg(all(unix, any(feature = "mysql", feature = "postgres")))]
mod template;
#[cfg(unix)]
pub mod tls;
#[cfg(unix)]
pub mod traffic;
pub mod warnings;
