//! Decides which changes of a probe are logged: each state that lasts, with its reason.
//!
//! A probe that begins to fail or to pass is logged at once, but at most once in [`LOG_INTERVAL`].

use std::sync::Arc;

use super::transition_log::{Change, LOG_INTERVAL, TransitionLog};
use crate::model::moment::Moment;
use crate::model::status::{NodeStatus, Probe};

use super::effect::LogLine;

#[derive(Debug)]
pub(super) struct ProbeLog {
    probe: Probe,
    log: TransitionLog<NodeStatus>,
    status: NodeStatus,
    passing: bool,
    message: Arc<str>,
    /// Whether the probe passed in the state that was logged last.
    logged_passing: bool,
    /// Whether the first start is still the last thing that a reader of the log knows.
    is_first_start: bool,
    /// When a change between passing and failing was last logged.
    flipped: Option<Moment>,
}

impl ProbeLog {
    pub(super) fn new(probe: Probe) -> Self {
        let status = match probe {
            Probe::Live => NodeStatus::Healthy,
            _ => NodeStatus::Starting,
        };
        Self {
            probe,
            log: TransitionLog::new(status),
            status,
            passing: probe == Probe::Live,
            message: Arc::default(),
            logged_passing: probe == Probe::Live,
            is_first_start: true,
            flipped: None,
        }
    }

    pub(super) fn probe(&self) -> Probe {
        self.probe
    }

    /// Records the answer of the probe since `now`. Returns a line if one is due.
    pub(super) fn observe(
        &mut self,
        status: NodeStatus,
        passing: bool,
        message: &Arc<str>,
        now: Moment,
    ) -> Option<LogLine> {
        self.message = Arc::clone(message);
        self.passing = passing;
        self.status = match (self.probe, passing) {
            // Liveness only tells whether to restart the process.
            (Probe::Live, true) => NodeStatus::Healthy,
            (Probe::Live, false) => NodeStatus::Unhealthy,
            _ => status,
        };
        self.is_first_start &= self.log.logged() == NodeStatus::Starting;
        if self.is_first_start {
            // The start is logged as a change of the lifecycle. Checks that have not run yet
            // may degrade the node for a moment.
            if self.status == NodeStatus::Healthy {
                self.log.assume(self.status);
            } else if self.log.is_new() && passing {
                self.log.hold(now);
            }
            self.logged_passing |= passing;
        }
        self.line(now)
    }

    /// The line that is due at `now`, if any.
    fn line(&mut self, now: Moment) -> Option<LogLine> {
        let flips = self.passing != self.logged_passing && self.status != self.log.logged();
        if flips && self.flipped.is_none_or(|at| at.after(LOG_INTERVAL) <= now) {
            self.log.release();
        }
        let Change { from, suppressed } = self.log.observe(self.status, now)?;
        if flips {
            self.logged_passing = self.passing;
            self.flipped = Some(now);
        }
        Some(LogLine::Probe {
            probe: self.probe,
            from,
            to: self.status,
            message: Arc::clone(&self.message),
            suppressed,
        })
    }

    /// When a line is due; `None` if the log is up to date.
    pub(super) fn due(&self) -> Option<Moment> {
        self.log.due()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_that_begins_to_fail_is_logged_at_once_but_flapping_is_not() {
        use NodeStatus::{Degraded, Healthy, Unhealthy};
        let mut log = ProbeLog::new(Probe::Ready);
        let steps = [
            (0, Healthy, None),
            (20, Degraded, Some(Healthy)),
            (24, Unhealthy, Some(Degraded)),
            (26, Healthy, None),
            (28, Unhealthy, None),
            (30, Healthy, None),
            (34, Healthy, Some(Unhealthy)),
            (38, Degraded, None),
            (44, Degraded, Some(Healthy)),
        ];
        for (second, status, expected) in steps {
            let now = Moment(second * 1_000_000_000);
            let line = log.observe(status, status != Unhealthy, &Arc::from(""), now);
            let from = line.map(|line| match line {
                LogLine::Probe { from, to, .. } => {
                    assert_eq!(to, status, "at {second} s");
                    from
                }
                other => panic!("{other:?}"),
            });
            assert_eq!(from, expected, "at {second} s");
        }
    }

    #[test]
    fn a_start_is_logged_at_once_only_if_it_fails() {
        use NodeStatus::{Degraded, Healthy, Unhealthy};
        for (status, is_logged) in [(Healthy, false), (Degraded, false), (Unhealthy, true)] {
            let mut log = ProbeLog::new(Probe::Ready);
            let line = log.observe(status, status != Unhealthy, &Arc::from(""), Moment(0));
            assert_eq!(line.is_some(), is_logged, "{status}");
        }
    }
}
