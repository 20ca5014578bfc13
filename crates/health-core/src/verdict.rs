//! The answer to one probe, and the snapshot that probes read.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::aggregation::Aggregation;
use crate::model::moment::Moment;
use crate::model::status::{Impact, Lifecycle, NodeStatus, Probe};

/// The answer of a probe.
///
/// # Examples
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
    pub(crate) groups: BTreeMap<Arc<str>, ScopeVerdict>,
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
}

/// The verdict of one probe or group, both for now and for when results have expired.
///
/// A reader compares the expiries with the clock, so a dead scheduler cannot keep a node healthy.
#[derive(Clone, Debug)]
pub(crate) struct ScopeVerdict {
    pub(crate) aggregation: Aggregation,
    pub(crate) answers: Answers,
    pub(crate) expiries: Expiries,
    /// Whether a maintenance or a stall decides, instead of the checks.
    pub(crate) is_overridden: bool,
    /// Explains [`Answers::fresh`].
    pub(crate) message: Arc<str>,
}

/// The status of a probe, and whether the probe passes.
pub(crate) type Answer = (NodeStatus, bool);

/// The answer of a probe, depending on which results have expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Answers {
    pub(crate) fresh: Answer,
    pub(crate) critical_expired: Answer,
    pub(crate) non_critical_expired: Answer,
    pub(crate) all_expired: Answer,
}

impl Answers {
    /// Calls `answer` for each case, with the impacts of the checks whose results have expired.
    pub(crate) fn from_fn(answer: impl Fn(&[Impact]) -> Answer) -> Self {
        Self {
            fresh: answer(&[]),
            critical_expired: answer(&[Impact::Critical]),
            non_critical_expired: answer(&[Impact::NonCritical]),
            all_expired: answer(&[Impact::Critical, Impact::NonCritical]),
        }
    }
}

/// When the first result of each impact expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Expiries {
    /// For the liveness of a stopping node, this is the deadline of the shutdown.
    pub(crate) critical: Moment,
    pub(crate) non_critical: Moment,
}

impl Expiries {
    pub(crate) const NEVER: Self = Self {
        critical: Moment::NEVER,
        non_critical: Moment::NEVER,
    };
}

impl Default for ScopeVerdict {
    fn default() -> Self {
        Self {
            aggregation: Aggregation::WorstOf,
            answers: Answers::from_fn(|_| (NodeStatus::Starting, false)),
            expiries: Expiries::NEVER,
            is_overridden: false,
            message: Arc::default(),
        }
    }
}

impl ScopeVerdict {
    pub(crate) fn at(&self, now: Moment) -> Verdict {
        let (answers, expiries) = (self.answers, self.expiries);
        let answer = match (expiries.critical <= now, expiries.non_critical <= now) {
            (false, false) => answers.fresh,
            (true, false) => answers.critical_expired,
            (false, true) => answers.non_critical_expired,
            (true, true) => answers.all_expired,
        };
        let (status, passing) = answer;
        let message = if answer == answers.fresh {
            Arc::clone(&self.message)
        } else {
            stale_message(status).into()
        };
        Verdict {
            passing,
            status,
            message,
        }
    }
}

/// The sentence for a verdict whose evidence has expired.
pub(crate) fn stale_message(status: NodeStatus) -> &'static str {
    match status {
        NodeStatus::Stopping => "stopping: the shutdown has overrun its deadline",
        _ => "a check that counts has no fresh result",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use NodeStatus::{Degraded, Healthy, Unhealthy};

    #[test]
    fn a_reader_notices_expired_evidence() {
        let verdict = ScopeVerdict {
            answers: Answers {
                fresh: (Healthy, true),
                critical_expired: (Unhealthy, false),
                non_critical_expired: (Degraded, true),
                all_expired: (Unhealthy, false),
            },
            expiries: Expiries {
                critical: Moment(20),
                non_critical: Moment(10),
            },
            message: "fine".into(),
            ..ScopeVerdict::default()
        };
        for (now, status, passing, message) in [
            (9, Healthy, true, "fine"),
            (10, Degraded, true, stale_message(Degraded)),
            (20, Unhealthy, false, stale_message(Unhealthy)),
        ] {
            let found = verdict.at(Moment(now));
            let found = (found.status, found.passing, &*found.message);
            assert_eq!(found, (status, passing, message), "at {now}");
        }
    }
}
