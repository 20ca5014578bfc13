//! Converts between real time and the seconds of a cell.

use std::time::Duration;

use tokio::time::Instant;

/// The speed of a cell. All times of a cell are in the seconds of a check with default options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clock {
    Real,
    /// A second lasts 400 ms. A login does not scale, and must fit into the check's timeout on a
    /// busy machine.
    Scaled,
}

impl Clock {
    pub fn seconds(self, count: f64) -> Duration {
        let second = match self {
            Self::Real => Duration::from_secs(1),
            Self::Scaled => Duration::from_millis(400),
        };
        second.mul_f64(count)
    }

    pub(super) fn seconds_since(self, start: Instant) -> f64 {
        start.elapsed().div_duration_f64(self.seconds(1.0))
    }

    pub(super) async fn sleep(self, seconds: f64) {
        tokio::time::sleep(self.seconds(seconds)).await;
    }

    /// Waits until a condition holds, for at most `limit` seconds.
    pub(super) async fn wait_for(self, limit: f64, holds: impl Fn() -> bool) {
        let start = Instant::now();
        while !holds() && self.seconds_since(start) < limit {
            self.sleep(0.25).await;
        }
    }
}
