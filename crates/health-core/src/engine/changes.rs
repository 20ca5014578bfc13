//! Decides which changes appear in the log and in the timeline. Events are not filtered.
//!
//! A change is recorded at once, unless its only cause is that a check has no result yet. The
//! changes of a status that flaps are summarized. The log gets a summary periodically, whereas the
//! timeline's summary is updated with each change, so that it always shows the current status.

use std::sync::Arc;
use std::time::SystemTime;

use crate::model::change::{Change, EntryKind, Subject};
use crate::model::moment::{Moment, Now};
use crate::model::status::{Cause, CheckStatus, Impact, Lifecycle, NodeStatus, Probe, Status};
use crate::model::timeline::Timeline;

use super::Engine;
use super::effect::Effect;
use super::entry::{Counts, Entry};
use super::flap_filter::{FlapFilter, Observation};
use super::judge::members;
use super::node::Node;

/// What has been told about the probes, and the latest changes.
#[derive(Debug)]
pub(super) struct Changes {
    probes: [(Probe, FlapFilter<NodeStatus>); 3],
    pub(super) timeline: Timeline,
    /// When readiness began to fail; `None` while it passes.
    pub(super) not_ready_since: Option<SystemTime>,
    /// When liveness began to fail; `None` while it passes.
    pub(super) not_live_since: Option<SystemTime>,
}

impl Changes {
    pub(super) fn new(start_time: SystemTime) -> Self {
        Self {
            probes: [
                (Probe::Health, FlapFilter::new(NodeStatus::Starting)),
                (Probe::Ready, FlapFilter::new(NodeStatus::Starting)),
                (Probe::Live, FlapFilter::new(NodeStatus::Healthy)),
            ],
            timeline: Timeline::default(),
            not_ready_since: Some(start_time),
            not_live_since: None,
        }
    }
}

impl Engine {
    pub(super) fn tell_check(&mut self, index: usize, now: Now) {
        let Some(check) = self.checks.get_mut(index) else {
            return;
        };
        let Some(mut observation) = observe_check(check, &self.node, now) else {
            return;
        };

        let state = &check.state;
        let spec = state.spec();
        if spec.logs_own_results
            && state.cause == Cause::Reported
            && spec.impact != Impact::Critical
        {
            observation.told = None;
        }

        let timeline = &mut self.changes.timeline;
        tell(&observation, timeline, &mut self.effects, |from, count| {
            check_change(check, from, count, now)
        });
    }

    pub(super) fn tell_probes(&mut self, now: Now) {
        for (probe, since) in [
            (Probe::Ready, &mut self.changes.not_ready_since),
            (Probe::Live, &mut self.changes.not_live_since),
        ] {
            let fails = !self.verdicts.probe(probe).passing;
            *since = fails.then(|| since.unwrap_or(now.wall));
        }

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

            let probe = *probe;
            let message = match to {
                // A maintenance may apply a moment before `Health::start`. The message of the
                // report would name the missing call, and that of readiness does not.
                NodeStatus::Maintenance if !self.node.is_started => {
                    &self.verdicts.probe(Probe::Ready).message
                }
                _ => &verdict.message,
            };
            let change = |from, count| Change {
                seq: 0,
                at: now.wall,
                subject: Subject::Probe { probe, from, to },
                reason: (to != NodeStatus::Healthy).then(|| message.to_string()),
                count,
                error: None,
                kind: EntryKind::of_probe(probe, from, to),
            };
            let observation = filter.observe(to, now.mono);
            let timeline = &mut self.changes.timeline;
            tell(&observation, timeline, &mut self.effects, change);
        }
    }

    /// Adds a change of the cluster's leader to the timeline.
    pub(crate) fn tell_leader(&mut self, subject: Subject, reason: Option<String>, now: Now) {
        self.changes.timeline.add(Change {
            seq: 0,
            at: now.wall,
            subject,
            reason,
            count: 1,
            error: None,
            kind: EntryKind::Leader,
        });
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

/// Passes an observation on to the timeline and the log. `change` describes a number of changes
/// from a status to the present one.
fn tell<S: Copy>(
    observation: &Observation<S>,
    timeline: &mut Timeline,
    effects: &mut Vec<Effect>,
    change: impl Fn(S, u32) -> Change,
) {
    match observation.changed_from {
        Some(from) if observation.continues_summary => timeline.summarize(change(from, 1)),
        Some(from) => timeline.add(change(from, 1)),
        None => {}
    }
    if let Some((from, count)) = observation.told {
        effects.push(Effect::Log(Arc::new(change(from, count))));
    }
}

/// Passes the status of a check to its filter, unless the status is not worth telling.
fn observe_check(check: &mut Entry, node: &Node, now: Now) -> Option<Observation<CheckStatus>> {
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
    Some(check.filter.observe(state.status, now.mono))
}

fn check_change(check: &Entry, from: CheckStatus, count: u32, now: Now) -> Change {
    let state = &check.state;
    let subject = Subject::Check {
        name: state.name().to_owned(),
        from,
        to: state.status,
        cause: state.cause,
    };
    let error = check.error().filter(|error| !state.message.contains(error));
    Change {
        seq: 0,
        at: now.wall,
        subject,
        reason: state.problem().map(Into::into),
        count,
        error: error.map(str::to_owned),
        kind: EntryKind::of_check(from, state.status, can_fail_probe(check)),
    }
}

/// Whether a failure of `check` fails readiness or liveness, unless a budget excuses it.
fn can_fail_probe(check: &Entry) -> bool {
    let is_critical = |probe| check.state.spec().impact_for(probe) == Some(Impact::Critical);
    is_critical(Probe::Ready) || is_critical(Probe::Live) || check.is_awaited()
}

/// Whether all checks that count for the node's status are healthy or pending.
fn are_healthy_or_pending(checks: &[Entry]) -> bool {
    members(checks, Probe::Health)
        .all(|(check, _)| check.is_pending() || check.counts() == Counts::As(Status::Healthy))
}
