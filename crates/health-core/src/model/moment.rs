//! A point in monotonic time.

use std::time::{Duration, SystemTime};

/// Nanoseconds since the `Health` was created. Arithmetic saturates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment(pub(crate) u64);

impl Moment {
    /// Later than any moment that is ever reached.
    pub(crate) const NEVER: Self = Self(u64::MAX);

    pub(crate) fn after(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(nanos(duration)))
    }

    pub(crate) fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

/// The time of a step of the engine. `wall` is only displayed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Now {
    pub(crate) mono: Moment,
    pub(crate) wall: SystemTime,
}

/// The duration as nanoseconds, saturating at 584 years.
pub(crate) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
