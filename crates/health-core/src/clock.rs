//! Reads the clocks. Nothing else in this crate does.
//!
//! The monotonic clock is tokio's, so that tests can pause it.
#![allow(
    clippy::disallowed_methods,
    reason = "the only file that may read the clocks"
)]

use std::time::{Duration, Instant, SystemTime};

use crate::model::moment::{Moment, nanos};

/// Converts between `Instant` and [`Moment`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    origin: Instant,
}

impl Clock {
    pub(crate) fn new() -> Self {
        Self { origin: instant() }
    }

    pub(crate) fn mono(self) -> Moment {
        Moment(nanos(self.uptime()))
    }

    /// The instant of `moment`. Far ones are capped at a century, which no timer outlives.
    pub(crate) fn instant(self, moment: Moment) -> Instant {
        const CENTURY: Duration = Duration::from_hours(100 * 365 * 24);
        self.origin + Duration::from_nanos(moment.0).min(CENTURY)
    }

    /// The time since the origin.
    pub(crate) fn uptime(self) -> Duration {
        elapsed(self.origin)
    }
}

/// The wall clock, for display.
pub(crate) fn wall() -> SystemTime {
    SystemTime::now()
}

/// The monotonic clock, as the runtime sees it.
pub(crate) fn instant() -> Instant {
    tokio::time::Instant::now().into_std()
}

pub(crate) fn elapsed(since: Instant) -> Duration {
    instant().saturating_duration_since(since)
}
