//! Estimates the lag of a follower that reports its position only from time to time.
//!
//! Between two reports the known position ages, although the follower keeps applying. So the lag at
//! the last report holds until the next report is overdue.

use std::time::Duration;

use crate::measure::sample::Sample;

/// A report is overdue after this many report intervals.
const OVERDUE: f64 = 1.5;

/// The last report of a follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    /// When the report was first seen. While the follower has nothing to apply, each sample counts
    /// as one.
    pub(crate) at: Duration,
    applied: u64,
    lag: Duration,
}

impl Report {
    /// The last report after `sample`. `age` is that of the oldest entry that is not reported as
    /// applied, and `elapsed` is the time since the previous sample.
    pub(crate) fn after(
        last: Option<Self>,
        sample: &Sample,
        at: Duration,
        age: Duration,
        elapsed: Duration,
    ) -> Self {
        let unchanged =
            last.filter(|report| report.applied == sample.applied && sample.behind() > 0);
        unchanged.unwrap_or(Self {
            at,
            applied: sample.applied,
            // The report may have arrived just after the previous sample.
            lag: age.saturating_sub(elapsed.min(sample.report_interval)),
        })
    }

    /// The lag at this report; `None` if the next one is overdue.
    pub(crate) fn lag(&self, now: Duration, interval: Duration) -> Option<Duration> {
        let waited = now.saturating_sub(self.at);
        (waited.div_f64(OVERDUE) < interval).then_some(self.lag)
    }
}
