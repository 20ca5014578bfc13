//! The only file of this crate that reads the clock.

#![allow(
    clippy::disallowed_methods,
    reason = "other files take the time as an argument, or from here"
)]

use tokio::time::Instant;

/// tokio's monotonic clock, which tests can pause.
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// The wall clock, for display.
pub(crate) fn wall() -> std::time::SystemTime {
    std::time::SystemTime::now()
}
