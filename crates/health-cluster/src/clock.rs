//! The clock of leases. No other file of this crate reads a clock.
#![allow(clippy::disallowed_methods, reason = "the clock is read here")]

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

/// A monotonic clock that keeps running while the machine is suspended (on Linux; elsewhere it
/// stands still).
///
/// `Instant` stands still, so a leader that wakes up would consider its expired lease valid. Within
/// a tokio runtime whose clock is paused, this one is paused as well.
#[derive(Debug)]
pub(crate) struct Clock {
    origin: Instant,
    /// The longest suspension that was measured, in nanoseconds.
    suspended: AtomicU64,
    /// The Unix time at `origin`.
    origin_unix: Duration,
    /// In a simulation, which has only tokio's clock: how fast this clock runs, in percent.
    simulated_rate: Option<u32>,
}

impl Clock {
    pub(crate) fn new() -> Self {
        Self {
            origin: instant(),
            suspended: AtomicU64::new(0),
            origin_unix: unix_time(),
            simulated_rate: None,
        }
    }

    #[cfg(test)]
    pub(crate) fn simulated(origin: Instant, rate: u32) -> Self {
        Self {
            origin,
            origin_unix: Duration::ZERO,
            simulated_rate: Some(rate),
            ..Self::new()
        }
    }

    /// Unix time in milliseconds. No lease depends on it. It follows a paused runtime, so that all
    /// members in a test agree on it.
    pub(crate) fn unix_ms(&self) -> u64 {
        let time = match self.simulated_rate {
            Some(_) => self.now(),
            None => unix_time() + instant().saturating_duration_since(Instant::now()),
        };
        millis(time)
    }

    /// Unix time in milliseconds that advances with tokio's timers, even if the wall clock is set.
    pub(crate) fn steady_unix_ms(&self) -> u64 {
        millis(self.origin_unix + self.elapsed())
    }

    fn elapsed(&self) -> Duration {
        let elapsed = instant().saturating_duration_since(self.origin);
        self.simulated_rate
            .map_or(elapsed, |rate| elapsed * rate / 100)
    }

    /// The time since some moment before this clock was made.
    pub(crate) fn now(&self) -> Duration {
        let measured = if self.simulated_rate.is_none() {
            suspended()
        } else {
            Duration::ZERO
        };
        let measured = u64::try_from(measured.as_nanos()).unwrap_or(u64::MAX);
        let before = self.suspended.fetch_max(measured, Ordering::Relaxed);
        let suspended = Duration::from_nanos(before.max(measured));
        self.elapsed() + suspended
    }

    /// Simulates a suspension of one day.
    #[cfg(test)]
    pub(crate) fn suspend(&self) {
        const DAY: u64 = 86_400_000_000_000;
        let _ = self.now();
        self.suspended.fetch_add(DAY, Ordering::Relaxed);
    }
}

/// Converts `time` to milliseconds, and saturates.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The wall clock.
pub(crate) fn wall() -> SystemTime {
    SystemTime::now()
}

fn unix_time() -> Duration {
    let time = wall().duration_since(SystemTime::UNIX_EPOCH);
    time.unwrap_or_default()
}

/// Converts a time from the store.
pub(crate) fn system_time(unix_ms: u64) -> SystemTime {
    // RFC 3339 ends with the year 9999, and an edited record may have any time.
    SystemTime::UNIX_EPOCH + Duration::from_millis(unix_ms.min(253_402_300_799_000))
}

/// Formats a time from the store.
pub(crate) fn rfc3339(unix_ms: u64) -> String {
    humantime::format_rfc3339_seconds(system_time(unix_ms)).to_string()
}

fn instant() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// How long the machine was suspended since it booted. The result is a lower bound: it is too short
/// if the thread is preempted between the two reads.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn suspended() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    let with_suspensions = Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default();
    let without_suspensions =
        Duration::try_from(clock_gettime(ClockId::Monotonic)).unwrap_or_default();
    with_suspensions.saturating_sub(without_suspensions)
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn suspended() -> Duration {
    Duration::ZERO
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use health_testkit::harness::alone_or_skip;
    use health_testkit::skip::Need;

    use super::*;

    #[test]
    fn the_time_in_which_the_machine_was_suspended_counts() {
        // In this time namespace, the machine seems to have been suspended for two days.
        let arguments = ["--map-root-user", "--fork", "--time", "--boottime=172800"];
        let test = "clock::tests::the_time_in_which_the_machine_was_suspended_counts";
        alone_or_skip(Need::TimeNamespace, "unshare", &arguments, test, || {
            assert!(Clock::new().now() > Duration::from_hours(24));
        });
    }
}
