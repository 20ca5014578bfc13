//! The answer to one probe, and the snapshot that probes read.

use std::sync::Arc;

use crate::engine::messages;
use crate::model::aggregation::Aggregation;
use crate::model::moment::Moment;
use crate::model::status::{Lifecycle, NodeStatus, Probe};

/// The answer of a probe.
///
/// ```
/// use health_core::{Health, NodeStatus, Probe};
/// let health = Health::new();
/// let verdict = health.verdict(Probe::Ready);
/// assert!(!verdict.passing);
/// assert_eq!(verdict.status, NodeStatus::Starting);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verdict {
    /// Whether the probe passes: 200 or 503.
    pub passing: bool,
    /// The status that the probe shows.
    pub status: NodeStatus,
    /// A sentence that explains the status.
    pub message: Arc<str>,
}

/// What all probes and groups answer. Replaced as a whole whenever one of the answers changes.
#[derive(Debug)]
pub(crate) struct Verdicts {
    pub(crate) lifecycle: Lifecycle,
    /// In the order of [`Probe`].
    pub(crate) probes: [ScopeVerdict; 4],
    /// With the names of the groups.
    pub(crate) groups: Vec<(Arc<str>, ScopeVerdict)>,
}

impl Verdicts {
    pub(crate) fn probe(&self, probe: Probe) -> &ScopeVerdict {
        let [health, ready, live, startup] = &self.probes;
        match probe {
            Probe::Health => health,
            Probe::Ready => ready,
            Probe::Live => live,
            Probe::Startup => startup,
        }
    }

    pub(crate) fn group(&self, name: &str) -> Option<&ScopeVerdict> {
        let mut groups = self.groups.iter();
        groups.find_map(|(group, verdict)| (**group == *name).then_some(verdict))
    }
}

/// What one probe or group answers: now, and once evidence has run out. A reader compares the
/// expiries with the clock, so a scheduler that died cannot keep a node healthy.
#[derive(Clone, Debug)]
pub(crate) struct ScopeVerdict {
    pub(crate) aggregation: Aggregation,
    /// Status and whether it passes: with all evidence, without that of critical checks, without
    /// that of non-critical checks, and without any.
    pub(crate) answers: [(NodeStatus, bool); 4],
    /// When the first evidence of a critical and of a non-critical check runs out. For liveness of a stopping
    /// node, the first is the deadline of the shutdown.
    pub(crate) expiries: [Moment; 2],
    pub(crate) message: Arc<str>,
}

impl Default for ScopeVerdict {
    fn default() -> Self {
        Self {
            aggregation: Aggregation::WorstOf,
            answers: [(NodeStatus::Starting, false); 4],
            expiries: [Moment::NEVER; 2],
            message: Arc::default(),
        }
    }
}

impl ScopeVerdict {
    pub(crate) fn at(&self, now: Moment) -> Verdict {
        let [fresh, no_critical, no_other, none] = self.answers;
        let answer = match self.expiries.map(|expiry| expiry <= now) {
            [false, false] => fresh,
            [true, false] => no_critical,
            [false, true] => no_other,
            [true, true] => none,
        };
        let (status, passing) = answer;
        let message = if answer == fresh {
            Arc::clone(&self.message)
        } else {
            messages::stale(status).into()
        };
        Verdict {
            passing,
            status,
            message,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use NodeStatus::{Degraded, Healthy, Unhealthy};

    #[test]
    fn a_reader_notices_expired_evidence() {
        let verdict = ScopeVerdict {
            answers: [
                (Healthy, true),
                (Unhealthy, false),
                (Degraded, true),
                (Unhealthy, false),
            ],
            expiries: [Moment(20), Moment(10)],
            message: "fine".into(),
            ..ScopeVerdict::default()
        };
        for (now, status, passing, message) in [
            (9, Healthy, true, "fine"),
            (10, Degraded, true, messages::stale(Degraded)),
            (20, Unhealthy, false, messages::stale(Unhealthy)),
        ] {
            let found = verdict.at(Moment(now));
            let found = (found.status, found.passing, &*found.message);
            assert_eq!(found, (status, passing, message), "at {now}");
        }
    }
}
