//! Decides which changes the log and the timeline tell. Events are not filtered.
//!
//! A change is told at once, unless only a pending first result caused it. What flaps is
//! summarized, and its last state is always told.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::model::change::{Change, Subject};
use crate::model::moment::{Moment, Now};
use crate::model::status::{Cause, Impact, Lifecycle, NodeStatus, Probe, Status};

use super::Engine;
use super::effect::Effect;
use super::entry::{Counts, Entry};
use super::flap_filter::FlapFilter;
use super::judge::members;
use super::node::Node;

/// How many changes the timeline keeps.
const MAX_TIMELINE: usize = 200;

/// What has been told about the probes, and the latest changes.
#[derive(Debug)]
pub(super) struct Changes {
    probes: [(Probe, FlapFilter<NodeStatus>); 3],
    /// The newest first.
    pub(super) timeline: VecDeque<Arc<Change>>,
}

impl Default for Changes {
    fn default() -> Self {
        Self {
            probes: [
                (Probe::Health, FlapFilter::new(NodeStatus::Starting)),
                (Probe::Ready, FlapFilter::new(NodeStatus::Starting)),
                (Probe::Live, FlapFilter::new(NodeStatus::Healthy)),
            ],
            timeline: VecDeque::new(),
        }
    }
}

impl Engine {
    pub(super) fn tell_check(&mut self, index: usize, now: Now) {
        let Some(check) = self.checks.get_mut(index) else {
            return;
        };

        let spec = check.state.spec();
        let cause = check.state.cause;
        let is_logged_by_owner =
            spec.logs_own_results && cause == Cause::Reported && spec.impact != Impact::Critical;
        match check_change(check, &self.node, now) {
            Some(change) if is_logged_by_owner => _ = self.add_to_timeline(change),
            Some(change) => self.tell(change),
            None => {}
        }
    }

    pub(super) fn tell_probes(&mut self, now: Now) {
        let mut changes = Vec::new();
        for (probe, filter) in &mut self.changes.probes {
            let verdict = self.verdicts.probe(*probe);
            let to = match (*probe, verdict.status) {
                (Probe::Health, NodeStatus::Degraded) if are_healthy_or_pending(&self.checks) => {
                    filter.skip();
                    continue;
                }
                (Probe::Health, status) => status,
                // A stopping node counts as alive, but its failing checks have not recovered.
                (Probe::Live, NodeStatus::Stopping) if verdict.passing => {
                    filter.skip();
                    continue;
                }
                // Readiness and liveness only decide whether to send traffic, and whether to
                // restart.
                _ if verdict.passing => NodeStatus::Healthy,
                (Probe::Live, _) => NodeStatus::Unhealthy,
                (_, status) => status,
            };

            if let Some((from, count)) = filter.observe(to, now.mono) {
                let probe = *probe;
                changes.push(Change {
                    seq: 0,
                    at: now.wall,
                    subject: Subject::Probe { probe, from, to },
                    reason: (to != NodeStatus::Healthy).then(|| verdict.message.to_string()),
                    count,
                    error: None,
                });
            }
        }

        for change in changes {
            self.tell(change);
        }
    }

    fn tell(&mut self, change: Change) {
        let change = self.add_to_timeline(change);
        self.effects.push(Effect::Log(change));
    }

    fn add_to_timeline(&mut self, mut change: Change) -> Arc<Change> {
        let timeline = &mut self.changes.timeline;
        change.seq = timeline.front().map_or(1, |newest| newest.seq + 1);
        let change = Arc::new(change);
        timeline.truncate(MAX_TIMELINE - 1);
        timeline.push_front(Arc::clone(&change));
        change
    }

    /// When the next summary is due.
    pub(super) fn next_summary(&self) -> Moment {
        let checks = self.checks.iter().map(|check| check.filter.due());
        let probes = self.changes.probes.iter().map(|(_, filter)| filter.due());
        checks.chain(probes).fold(Moment::NEVER, Moment::min)
    }

    /// Tells the summary of a check now, because the check goes away before it is due.
    pub(super) fn flush_check(&mut self, index: usize, now: Now) {
        if let Some(check) = self.checks.get_mut(index) {
            check.filter.reset();
        }
        self.tell_check(index, now);
    }

    /// Tells all summaries now, because the process may exit before they are due.
    pub(super) fn flush_changes(&mut self, now: Now) {
        for index in 0..self.checks.len() {
            self.flush_check(index, now);
        }
        for (_, filter) in &mut self.changes.probes {
            filter.reset();
        }
        self.tell_probes(now);
    }
}

/// The change of a check that is to be told now, if any.
fn check_change(check: &mut Entry, node: &Node, now: Now) -> Option<Change> {
    let state = &check.state;
    let ends_with_node = match node.lifecycle {
        // A `main` that fails early drops its reporters. If the node starts after all, they are
        // told then.
        Lifecycle::Starting => !node.is_started && state.cause == Cause::Dropped,
        Lifecycle::Running => false,
        Lifecycle::Stopping => state.cause == Cause::Dropped,
        Lifecycle::Stopped => true,
    };
    if check.is_pending() || ends_with_node {
        check.filter.skip();
        return None;
    }

    if check.filter.is_new() && state.is_healthy() {
        // The first healthy result only ends the wait for it.
        check.filter = FlapFilter::new(state.status);
    }
    let (from, count) = check.filter.observe(state.status, now.mono)?;

    let subject = Subject::Check {
        name: state.name().to_owned(),
        from,
        to: state.status,
        cause: state.cause,
    };
    let error = check.error().filter(|error| !state.message.contains(error));
    Some(Change {
        seq: 0,
        at: now.wall,
        subject,
        reason: state.problem().map(Into::into),
        count,
        error: error.map(str::to_owned),
    })
}

/// Whether all checks that count for the node's status are healthy or pending.
fn are_healthy_or_pending(checks: &[Entry]) -> bool {
    members(checks, Probe::Health)
        .all(|(check, _)| check.is_pending() || check.counts() == Counts::As(Status::Healthy))
}
