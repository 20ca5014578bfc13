//! Reads the clock. No other file of this crate may do so.
#![allow(clippy::disallowed_methods, reason = "the clocks are read here")]

use std::time::{Instant, SystemTime};

/// The monotonic clock.
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// The wall clock.
pub(crate) fn wall() -> SystemTime {
    SystemTime::now()
}
