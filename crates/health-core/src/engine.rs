//! The engine makes every decision about checks, probes and the lifecycle of the node.
//!
//! It is pure: an event and the time come in, the state changes, and [`Effect`]s come out for the
//! driver. It uses no runtime and no clock. The simulator tests it in this form.
//!
//! # From a result to a probe
//!
//! 1. [`driver::runner`](crate::driver::runner) runs the check, and passes its result to
//!    [`Engine::finish`]. A run that blocks its thread cannot report its timeout, so [`runs`]
//!    records one in each interval until the run returns.
//! 2. [`entry`] applies the thresholds. The check counts with the resulting status, or as unknown
//!    once its result is too old.
//! 3. [`Engine::recompute`] computes the verdict of each probe. Readiness fails if a critical check
//!    counts as unhealthy or unknown. Other checks can only degrade it. This walks all checks, so
//!    [`Engine::change_check`] skips it for a result that changes nothing that a verdict reads.
//! 4. The driver publishes the verdicts, together with the time at which the first result expires.
//!    Until then, probes read them without the lock. A later probe makes the engine compute them
//!    again, so a dead scheduler cannot keep a node healthy.
//! 5. [`changes`] decides what appears in the log and in the page's timeline.

mod changes;
pub(crate) mod effect;
mod entry;
mod flap_filter;
mod groups;
mod judge;
mod key_index;
mod lifecycle;
mod members;
mod messages;
pub(crate) mod node;
mod read;
mod registry;
mod runs;
mod schedule;
pub(crate) mod streak;

use std::sync::Arc;
use std::time::SystemTime;

use crate::model::event::{Event, EventKind};
use crate::model::moment::{Moment, Now};
use crate::model::report::{Identity, Report};
use crate::model::status::{Lifecycle, Probe};
use crate::verdict::Verdicts;

use changes::Changes;
use effect::Effect;
use entry::Entry;
pub(crate) use entry::Key;
use groups::GroupEntry;
use judge::{Excluded, group_override, judge};
use key_index::KeyIndex;
use node::Node;
pub(crate) use runs::NextStep;

/// Each step changes `checks`, `groups` or `node`. It then calls
/// [`update_check`](Self::update_check) for the checks that it has changed, and
/// [`recompute`](Self::recompute), which derives the rest. Results and heartbeats do so through
/// [`change_check`](Self::change_check).
#[derive(Debug)]
pub(crate) struct Engine {
    /// The checks and reporters, sorted by name.
    checks: Vec<Entry>,
    keys: KeyIndex,
    groups: Vec<GroupEntry>,
    node: Node,

    verdicts: Arc<Verdicts>,
    /// [`catch_up`](Self::catch_up) has nothing to do before this moment.
    next_due: Moment,
    /// The last report, until something changes.
    report: Option<Arc<Report>>,
    /// When the node entered its present status.
    status_since: SystemTime,
    changes: Changes,
    effects: Vec<Effect>,

    identity: Identity,
    /// When the node was made, for display.
    start_time: SystemTime,
    /// The seed of the jitter, which differs between replicas.
    pub(crate) seed: u64,
    last_key: u64,
    last_revision: u64,
    last_event: u64,
}

impl Engine {
    pub(crate) fn new(identity: Identity, start_time: SystemTime) -> Self {
        let node = Node::default();
        Self {
            verdicts: Arc::new(judge_all(&[], &[], &node, Moment(0))),
            checks: Vec::new(),
            keys: KeyIndex::default(),
            groups: Vec::new(),
            node,
            next_due: Moment::NEVER,
            report: None,
            status_since: start_time,
            changes: Changes::new(start_time),
            effects: Vec::new(),
            identity,
            start_time,
            seed: 0,
            last_key: 0,
            last_revision: 0,
            last_event: 0,
        }
    }

    /// Carries out what is due. The driver calls this before each other step.
    pub(crate) fn catch_up(&mut self, now: Now) {
        if self.next_due <= now.mono {
            self.postpone_deadlines();
        }
        if self.next_due <= now.mono {
            // Timeouts come first. Otherwise a late call would announce a check that hangs as
            // unknown, and liveness as recovered.
            let timed_out = self.time_out_overdue_runs(now);
            self.update_checks(now);
            self.recompute(now);
            for index in timed_out {
                self.announce_result(index, now);
            }
        }
    }

    /// When to call [`catch_up`](Self::catch_up) next.
    pub(crate) fn next_due(&self) -> Moment {
        self.next_due
    }

    /// Follows the deadlines that results and heartbeats have moved without a
    /// [`recompute`](Self::recompute).
    fn postpone_deadlines(&mut self) {
        // The verdicts already reflect the deadlines before this one.
        let old = self.verdicts.valid_until;
        let ahead = deadlines(&self.checks, &self.node).filter(|at| old <= *at);
        let new = ahead.min().unwrap_or(Moment::NEVER);
        if new != old {
            Arc::make_mut(&mut self.verdicts).valid_until = new;
        }
        self.update_next_due();
    }

    /// Applies a result or a heartbeat to a check. Recomputes the verdicts only if they may change.
    fn change_check(&mut self, index: usize, now: Now, change: impl FnOnce(&mut Entry)) {
        let Some(entry) = self.checks.get_mut(index) else {
            return;
        };
        let inputs = entry.verdict_inputs();
        let score = entry.score();
        change(entry);
        self.update_entry(index, now);
        self.report = None;

        let is_scored = |group: &GroupEntry| group.uses_score_of(index);
        let is_steady = self.checks.get(index).is_some_and(|entry| {
            let keeps_score = entry.score().total_cmp(&score).is_eq();
            entry.verdict_inputs() == inputs
                && entry.expires() >= self.verdicts.valid_until
                && (keeps_score || !self.groups.iter().any(is_scored))
        });
        if !is_steady {
            self.outdate_groups(index);
            self.recompute(now);
        }
    }

    /// Judges the groups, the lifecycle and the probes. Each depends on the one before.
    fn recompute(&mut self, now: Now) {
        self.update_groups(now);
        if self.node.is_started
            && self.node.lifecycle == Lifecycle::Starting
            && !self.checks.iter().any(Entry::is_awaited)
        {
            self.node.was_running = true;
            self.enter_lifecycle(Lifecycle::Running, now);
        }
        self.update_verdicts(now);
        self.tell_probes(now);
        self.report = None;
        self.update_next_due();
    }

    fn update_next_due(&mut self) {
        let runs = self.checks.iter().map(|check| check.schedule.overdue_at());
        let next_due = self.verdicts.valid_until.min(self.next_summary());
        self.next_due = runs.fold(next_due, Moment::min);
    }

    fn update_checks(&mut self, now: Now) {
        for index in 0..self.checks.len() {
            self.update_entry(index, now);
        }
        for group in &mut self.groups {
            group.is_outdated = true;
        }
    }

    /// Updates a check, and marks its groups as outdated.
    fn update_check(&mut self, index: usize, now: Now) {
        self.update_entry(index, now);
        self.outdate_groups(index);
    }

    fn outdate_groups(&mut self, index: usize) {
        for group in &mut self.groups {
            group.check_updated(index);
        }
    }

    /// Expires the result of a check if it is too old, updates its snapshot, and announces a change
    /// of its status.
    fn update_entry(&mut self, index: usize, now: Now) {
        let Some(entry) = self.checks.get_mut(index) else {
            return;
        };
        entry.expire(now.mono);
        if let Some(from) = entry.update_state(now) {
            let check = Arc::clone(&entry.state);
            self.emit(EventKind::Transition { check, from }, now);
        }
        self.tell_check(index, now);
    }

    /// Replaces the verdicts, and announces the probes whose answer has changed.
    fn update_verdicts(&mut self, now: Now) {
        let new = Arc::new(judge_all(&self.checks, &self.groups, &self.node, now.mono));
        let old = std::mem::replace(&mut self.verdicts, Arc::clone(&new));
        for &probe in Probe::ALL {
            let old = old.probe(probe);
            let new = new.probe(probe);
            if old.status != new.status || old.passing != new.passing {
                if probe == Probe::Health {
                    self.status_since = now.wall;
                }
                let event = EventKind::Probe {
                    probe,
                    from: old.status,
                    to: new.status,
                    passing: new.passing,
                    reason: Arc::clone(&new.message),
                };
                self.emit(event, now);
            }
        }
    }

    fn emit(&mut self, kind: EventKind, now: Now) {
        self.last_event += 1;
        self.effects.push(Effect::Emit(Event {
            seq: self.last_event,
            at: now.wall,
            kind,
        }));
    }

    /// The number of the last event.
    pub(crate) fn last_event(&self) -> u64 {
        self.last_event
    }

    /// The effects of the last steps, in order.
    pub(crate) fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }
}

/// The verdicts of all probes and groups. They hold until the next result expires, or the shutdown
/// is overdue.
fn judge_all(checks: &[Entry], groups: &[GroupEntry], node: &Node, now: Moment) -> Verdicts {
    let excluded = Excluded::new();
    let probes = [Probe::Health, Probe::Ready, Probe::Live, Probe::Startup]
        .map(|probe| judge(checks, node, probe, &excluded, now));
    let overriding = group_override(checks, node, now);
    let group_verdicts = groups.iter().map(|entry| {
        let verdict = overriding.as_ref().unwrap_or(&entry.verdict);
        (Arc::clone(&entry.group.name), verdict.clone())
    });
    Verdicts {
        lifecycle: node.lifecycle,
        probes,
        groups: group_verdicts.collect(),
        valid_until: deadlines(checks, node)
            .filter(|at| now < *at)
            .min()
            .unwrap_or(Moment::NEVER),
    }
}

/// The moments at which a verdict may change without an event.
fn deadlines(checks: &[Entry], node: &Node) -> impl Iterator<Item = Moment> {
    let expiries = checks.iter().map(Entry::expires);
    expiries.chain([node.shutdown_deadline])
}

#[cfg(test)]
mod simulator;
#[cfg(test)]
mod tests;
