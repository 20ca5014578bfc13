//! Integration tests of `health-core` through its public API. Unit tests are beside the code.
#![allow(
    clippy::disallowed_methods,
    reason = "applications may read clocks and spawn tasks"
)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by a panic"
)]

mod blocking;
mod broken_log;
mod cancellation;
mod closures;
#[cfg(feature = "deserialize")]
mod config;
mod critical_group;
mod disclosure;
mod events;
mod exclusion;
mod extension;
mod first_success;
mod group;
mod heartbeat;
mod isolation;
mod leaks;
mod lifecycle;
mod log;
mod maintenance;
mod outage;
mod outcome;
mod panics;
mod registry;
mod reporter;
mod runs;
mod scale;
#[cfg(target_os = "linux")]
mod shortage;
mod staleness;
mod storm;
mod support;
mod suspension;
#[cfg(feature = "testing")]
mod testing;
