//! Reads the clocks. No other file of this crate does.
#![allow(clippy::disallowed_methods, reason = "the clock is read here")]

use std::time::{Instant, SystemTime};

/// The monotonic clock. Within a tokio runtime whose clock is paused, it is paused as well.
pub(crate) fn instant() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// The wall clock, for display only.
pub(crate) fn wall() -> SystemTime {
    SystemTime::now()
}

/// The monotonic clock, which a runtime cannot pause.
pub(crate) fn real_instant() -> Instant {
    Instant::now()
}
