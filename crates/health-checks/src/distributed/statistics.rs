//! The statistics of the runs of a check, which are in its details.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use health_core::{Outcome, Status};

use super::AdapterError;
use crate::clock;
use crate::duration::millis;

/// The number of runs in the success rate.
const RECENT: u32 = 100;

/// The runs of one check so far.
#[derive(Debug, Default)]
pub(super) struct RunStatistics(Mutex<Runs>);

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Runs {
    /// One bit for each run, the last run lowest.
    recent: u128,
    /// The number of runs in `recent`.
    count: u32,
    consecutive_failures: u64,
    last_success: Option<SystemTime>,
}

impl Runs {
    fn add(&mut self, success: bool, wall: SystemTime) {
        self.recent = (self.recent << 1 | u128::from(success)) & ((1 << RECENT) - 1);
        self.count = (self.count + 1).min(RECENT);
        if success {
            self.consecutive_failures = 0;
            self.last_success = Some(wall);
        } else {
            self.consecutive_failures = self.consecutive_failures.saturating_add(1);
        }
    }

    fn success_rate(&self) -> f64 {
        f64::from(self.recent.count_ones()) / f64::from(self.count.max(1))
    }

    fn last_success_unix_seconds(&self) -> Option<u64> {
        let since = self.last_success?.duration_since(UNIX_EPOCH).ok()?;
        Some(since.as_secs())
    }
}

impl RunStatistics {
    /// Begins a run. A run that is dropped before it finishes counts as failed.
    pub(super) fn begin(&self) -> RunGuard<'_> {
        RunGuard {
            statistics: self,
            started: clock::instant(),
            finished: false,
        }
    }

    fn add(&self, success: bool) -> Runs {
        let wall = clock::wall();
        let mut runs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        runs.add(success, wall);
        *runs
    }
}

/// A run that has not finished.
#[must_use = "a run that is dropped counts as failed"]
pub(super) struct RunGuard<'a> {
    statistics: &'a RunStatistics,
    started: Instant,
    finished: bool,
}

impl RunGuard<'_> {
    pub(super) fn started(&self) -> Instant {
        self.started
    }

    /// Records the run, and adds the statistics to the details. A run succeeds unless it is unhealthy.
    /// `latency` is that of the round trip, if it was completed. `error` is for the log.
    pub(super) fn finish(
        mut self,
        outcome: Outcome,
        latency: Option<Duration>,
        error: Option<AdapterError>,
    ) -> Outcome {
        self.finished = true;
        let runs = self.statistics.add(outcome.status() != Status::Unhealthy);
        let outcome = match error {
            Some(error) => outcome.with_error(error),
            None => outcome,
        };
        outcome
            .detail("success_rate", runs.success_rate())
            .detail("consecutive_failures", runs.consecutive_failures)
            .detail_if_known(
                "last_success_unix_seconds",
                runs.last_success_unix_seconds(),
            )
            .detail_if_known("latency_ms", latency.map(millis))
    }
}

impl Drop for RunGuard<'_> {
    fn drop(&mut self) {
        if !self.finished {
            self.statistics.add(false);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_are_counted() {
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        for (name, results, rate, failures, last) in [
            ("none", &[][..], 0.0, 0, None),
            ("good", &[true, true], 1.0, 0, Some(1)),
            ("bad", &[false, false], 0.0, 2, None),
            ("mixed", &[true, false, true, false], 0.5, 1, Some(2)),
        ] {
            let mut runs = Runs::default();
            for (second, result) in (0..).zip(results) {
                runs.add(*result, at(second));
            }
            assert_eq!(
                (
                    runs.success_rate(),
                    runs.consecutive_failures,
                    runs.last_success_unix_seconds()
                ),
                (rate, failures, last),
                "{name}"
            );
        }
    }

    #[test]
    fn the_success_rate_covers_the_last_hundred_runs() {
        let mut runs = Runs::default();
        for _ in 0..1000 {
            runs.add(false, UNIX_EPOCH);
        }
        for _ in 0..75 {
            runs.add(true, UNIX_EPOCH);
        }
        assert_eq!((runs.success_rate(), runs.count), (0.75, RECENT));
    }

    #[test]
    fn a_dropped_run_counts_as_failed() {
        let statistics = RunStatistics::default();
        drop(statistics.begin());
        let outcome = statistics.begin().finish(Outcome::healthy(), None, None);
        assert_eq!(outcome.details()["success_rate"], 0.5);
        assert_eq!(outcome.details()["consecutive_failures"], 0);
        assert!(!outcome.details().contains_key("latency_ms"));
    }
}
