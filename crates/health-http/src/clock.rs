//! The only file of this crate that reads the clock.

#![allow(
    clippy::disallowed_methods,
    reason = "other files take the time as an argument, or from here"
)]

/// tokio's monotonic clock, which tests can pause.
#[cfg(any(feature = "axum", feature = "server", feature = "tonic"))]
pub(crate) fn now() -> tokio::time::Instant {
    tokio::time::Instant::now()
}

/// The wall clock, for display.
pub(crate) fn wall() -> std::time::SystemTime {
    std::time::SystemTime::now()
}
