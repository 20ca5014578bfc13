//! Detects a job that keeps failing, and leadership that keeps changing. Pure.

use std::collections::VecDeque;
use std::time::Duration;

/// Problems are reported for this many leases.
const WINDOW_LEASES: u32 = 20;
/// This many changes of the leader within the window are a problem.
const MAX_CHANGES: usize = 5;
/// A failure of a job is a repeated one within this time after the last.
const REPEATED_WITHIN: Duration = Duration::from_hours(1);

#[derive(Debug)]
pub(crate) struct Stability {
    window: Duration,
    /// The highest epoch that was seen.
    pub(crate) epoch: u64,
    /// When the latest epochs began.
    changes: VecDeque<Duration>,
    /// When the job failed last, and whether it had failed before.
    job_failure: Option<(Duration, bool)>,
}

impl Stability {
    pub(crate) fn new(lease: Duration) -> Self {
        Self {
            window: lease * WINDOW_LEASES,
            epoch: 0,
            changes: VecDeque::new(),
            job_failure: None,
        }
    }

    pub(crate) fn observe_epoch(&mut self, epoch: u64, now: Duration) {
        if epoch > self.epoch && std::mem::replace(&mut self.epoch, epoch) != 0 {
            self.changes.push_front(now);
            self.changes.truncate(MAX_CHANGES);
        }
    }

    pub(crate) fn observe_job_failure(&mut self, now: Duration) {
        let is_repeated = self
            .job_failure
            .is_some_and(|(at, _)| now < at + REPEATED_WITHIN);
        self.job_failure = Some((now, is_repeated));
    }

    pub(crate) fn problem(&self, now: Duration) -> Option<String> {
        let is_recent = |at: Duration| now < at + self.window;
        if self
            .job_failure
            .is_some_and(|(at, is_repeated)| is_repeated && is_recent(at))
        {
            return Some("the leader's job keeps failing; the log has its errors".to_owned());
        }
        let window = self.window;
        is_recent(*self.changes.get(MAX_CHANGES - 1)?).then(|| format!("the leader changed {MAX_CHANGES} times within {window:?}; check the jobs and the store"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_failures_and_changes_are_reported_for_twenty_leases() {
        let secs = Duration::from_secs;
        for (epochs, failures, at, expected) in [
            (5, 1, 10, false),
            (6, 0, 10, true),
            (6, 0, 22, false),
            (1, 2, 10, true),
            (1, 2, 22, false),
        ] {
            let mut stability = Stability::new(secs(1));
            (1..=epochs).for_each(|epoch| stability.observe_epoch(epoch, secs(epoch)));
            (1..=failures).for_each(|at| stability.observe_job_failure(secs(at)));
            assert_eq!(
                stability.problem(secs(at)).is_some(),
                expected,
                "{stability:?} at {at}"
            );
        }
    }
}
