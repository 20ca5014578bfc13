//! Counts the attempts of a worker for its metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::state::AttemptResult;
use crate::convert::to_f64;
use crate::sync::lock;

/// The attempts of a worker that have ended, by action and result. Clones share their counts, so
/// the counts of an endless job outlive its calls.
#[derive(Clone, Debug, Default)]
pub struct AttemptCounts(Arc<Mutex<BTreeMap<&'static str, Counts>>>);

#[derive(Debug, Default)]
struct Counts {
    succeeded: u64,
    failed: u64,
    cancelled: u64,
}

impl AttemptCounts {
    /// Returns the series of the counter. The labels are `worker`, the action and the result.
    ///
    /// An action has all three series from its first result on, because Prometheus misses the
    /// increase with which a series appears.
    pub fn series<'a>(&self, worker: &'a str) -> Vec<([&'a str; 3], f64)> {
        let actions = lock(&self.0);
        let series = actions.iter().flat_map(|(action, counts)| {
            [
                ([worker, action, "succeeded"], to_f64(counts.succeeded)),
                ([worker, action, "failed"], to_f64(counts.failed)),
                ([worker, action, "cancelled"], to_f64(counts.cancelled)),
            ]
        });
        series.collect()
    }

    /// Returns how many attempts have failed, of all actions.
    pub fn failed(&self) -> u64 {
        lock(&self.0).values().map(|counts| counts.failed).sum()
    }

    pub(super) fn record(&self, action: &'static str, result: AttemptResult) {
        let mut actions = lock(&self.0);
        let counts = actions.entry(action).or_default();
        match result {
            AttemptResult::Succeeded => counts.succeeded += 1,
            AttemptResult::Failed => counts.failed += 1,
            AttemptResult::Cancelled => counts.cancelled += 1,
        }
    }
}
