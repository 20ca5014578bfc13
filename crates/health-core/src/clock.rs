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
        const CENTURY: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
        self.origin + Duration::from_nanos(moment.0).min(CENTURY)
    }

    /// The time since the origin.
    pub(crate) fn uptime(self) -> Duration {
        elapsed(self.origin)
    }
}

/// The wall clock. It is read once a second and extrapolated in between, because reading it for
/// each result would cost as much as a step of the engine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WallClock {
    read_at: Duration,
    wall: SystemTime,
    /// When it was read, by a clock that tokio does not pause.
    real: Instant,
}

impl WallClock {
    pub(crate) fn new() -> Self {
        Self::read(Duration::ZERO)
    }

    fn read(uptime: Duration) -> Self {
        Self {
            read_at: uptime,
            wall: wall(),
            real: Instant::now(),
        }
    }

    /// The wall time at `uptime`, and by how much the clock was set back since it was read last.
    ///
    /// A forward jump changes no earlier timestamp, because the machine may have been suspended.
    pub(crate) fn at(&mut self, uptime: Duration) -> (SystemTime, Option<Duration>) {
        let since = uptime.saturating_sub(self.read_at);
        if since < READ_INTERVAL {
            return (self.wall + since, None);
        }
        let last = std::mem::replace(self, Self::read(uptime));
        let expected = last.wall + self.real.saturating_duration_since(last.real);
        let back = expected.duration_since(self.wall).ok();
        (self.wall, back.filter(|by| *by >= MIN_BACKWARD_JUMP))
    }

    /// Pretends that the clock was ahead when it was read last.
    #[cfg(test)]
    pub(crate) fn put_ahead(&mut self, by: Duration) {
        self.wall += by;
    }
}

/// A smaller deviation is a gradual adjustment, and is ignored.
const MIN_BACKWARD_JUMP: Duration = Duration::from_secs(1);
/// How often the wall clock is read.
const READ_INTERVAL: Duration = Duration::from_secs(1);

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
