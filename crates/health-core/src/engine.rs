//! The engine makes every decision about checks, probes and the lifecycle of the node.
//!
//! It is pure: an event and the time come in, the state changes, and [`Effect`]s come out for the
//! driver. It uses no runtime and no clock. The simulator tests it in this form.

pub(crate) mod effect;
mod entry;
mod groups;
mod lifecycle;
mod messages;
pub(crate) mod node;
mod probe_log;
mod read;
mod registry;
mod runs;
mod schedule;
mod scope;
mod transition_log;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::SystemTime;

use crate::model::event::{Event, EventKind};
use crate::model::moment::{Moment, Now};
use crate::model::report::{Identity, Report};
use crate::model::status::Probe;

use effect::Effect;
use entry::Entry;
pub(crate) use entry::Key;
use node::Node;
use probe_log::ProbeLog;
pub(crate) use runs::NextStep;
use scope::Scope;

#[derive(Debug)]
pub(crate) struct Engine {
    identity: Identity,
    /// When the node was made, for display.
    start_time: SystemTime,
    entries: BTreeMap<Key, Entry>,
    /// How many checks and reporters were registered.
    registered: u64,
    names: BTreeMap<Arc<str>, Key>,
    /// At most one timer for each entry. A timer may fire too early; then it is set again.
    timers: BTreeSet<(Moment, Key)>,
    /// The probes in their order, then the groups.
    scopes: Vec<Scope>,
    verdicts_changed: bool,
    /// The last report, until something changes.
    report: Option<Arc<Report>>,
    /// The revision of the last report.
    revision: u64,
    node: Node,
    /// Whether a check is being replaced. Probes are evaluated after that.
    replacing: bool,
    /// The logs of readiness and of liveness.
    probe_logs: [ProbeLog; 2],
    /// The seed of the jitter, which differs between replicas.
    pub(crate) seed: u64,
    last_event: u64,
    effects: Vec<Effect>,
}

impl Engine {
    pub(crate) fn new(identity: Identity, start_time: SystemTime) -> Self {
        let probes = [Probe::Health, Probe::Ready, Probe::Live, Probe::Startup];
        let node = Node::default();
        Self {
            identity,
            start_time,
            entries: BTreeMap::new(),
            registered: 0,
            names: BTreeMap::new(),
            timers: BTreeSet::new(),
            scopes: probes.map(|probe| Scope::for_probe(probe, &node)).into(),
            verdicts_changed: true,
            report: None,
            revision: 0,
            node,
            replacing: false,
            probe_logs: [Probe::Ready, Probe::Live].map(ProbeLog::new),
            seed: 0,
            last_event: 0,
            effects: Vec::new(),
        }
    }

    /// Changes an entry, and updates what is derived from it: the probes and groups in which
    /// it counts, the report, events and the log.
    ///
    /// The entry is taken out of all sums before it changes, and added again afterwards.
    fn change<R>(&mut self, key: Key, now: Now, change: impl FnOnce(&mut Entry) -> R) -> Option<R> {
        let entry = self.entries.get_mut(&key)?;
        for (scope, impact) in &entry.memberships {
            if let Some(scope) = self.scopes.get_mut(*scope) {
                scope.remove(entry, *impact);
            }
        }
        let counts = |Entry { state, .. }: &Entry| {
            let is_kept_ready = state.kept_ready.is_some();
            (state.enabled, state.counted, state.effective, is_kept_ready)
        };
        let (before, from) = (counts(entry), entry.state.status);

        let result = change(entry);

        entry.update_state(now);
        let line = entry.log_line(self.node.lifecycle, now.mono);
        update_timer(&mut self.timers, entry);
        let mut affected = Vec::new();
        for (index, impact) in &entry.memberships {
            let Some(scope) = self.scopes.get_mut(*index) else {
                continue;
            };
            scope.add(entry, *impact);
            self.verdicts_changed |= scope.update_expiries(&self.node);
            let reads_scores = scope.verdict.aggregation.reads_scores();
            if counts(entry) != before
                || reads_scores && scope.answers(&self.node) != scope.verdict.answers
            {
                affected.push(*index);
            }
        }
        let state = Arc::clone(&entry.state);
        let is_awaited_changed = self.node.set_awaited(entry);
        self.report = None;
        if state.status != from {
            let check = Arc::clone(&state);
            self.emit(EventKind::Transition { check, from }, now);
        }
        self.effects.extend(line.map(Effect::Log));
        if is_awaited_changed && self.node.started && !self.replacing {
            self.update_lifecycle(now);
        }
        for index in affected {
            self.evaluate(index, now);
        }
        Some(result)
    }

    /// Carries out what is due. The driver calls this before each other step.
    pub(crate) fn catch_up(&mut self, now: Now) {
        if now.mono < self.next_due() {
            return;
        }
        while let Some(&(at, key)) = self.timers.first()
            && at <= now.mono
        {
            self.timers.pop_first();
            let Some(entry) = self.entries.get_mut(&key) else {
                continue;
            };
            entry.timer = Moment::NEVER;
            if entry.run_overdue_at().is_some_and(|at| at <= now.mono) {
                self.abandon_run(key, now);
            } else if entry.next_change() <= now.mono {
                self.change(key, now, |entry| entry.expire(now.mono));
            } else {
                update_timer(&mut self.timers, entry);
            }
        }
        if self.node.shutdown_deadline <= now.mono && !self.node.shutdown_overrun {
            self.node.shutdown_overrun = true;
            self.evaluate_all(now);
        }
        for log in &mut self.probe_logs {
            let due = log.due().is_some_and(|due| due <= now.mono);
            let line = due.then(|| log.line(now.mono)).flatten();
            self.effects.extend(line.map(Effect::Log));
        }
    }

    /// When [`catch_up`](Self::catch_up) has something to do next.
    pub(crate) fn next_due(&self) -> Moment {
        let entry = self.timers.first().map(|(at, _)| *at);
        let logs = self.probe_logs.iter().filter_map(ProbeLog::due);
        let shutdown = (!self.node.shutdown_overrun).then_some(self.node.shutdown_deadline);
        let next = entry.into_iter().chain(logs).chain(shutdown).min();
        next.unwrap_or(Moment::NEVER)
    }

    /// Updates the answer of a probe or group, and emits an event if it has changed.
    fn evaluate(&mut self, index: usize, now: Now) {
        if self.replacing {
            return;
        }
        let Some(scope) = self.scopes.get_mut(index) else {
            return;
        };
        let before = scope.verdict.answers.fresh;
        scope.update(&self.node);
        self.verdicts_changed = true;
        self.report = None;
        let Some(probe) = scope.probe() else {
            return self.record_group(index, now);
        };
        let (to, passing) = scope.verdict.answers.fresh;
        let reason = Arc::clone(&scope.verdict.message);
        let log = self.probe_logs.iter_mut().find(|log| log.probe() == probe);
        if before == (to, passing) {
            if let Some(log) = log {
                log.set_reason(&reason);
            }
            return;
        }
        let line = log.and_then(|log| log.observe(to, passing, &reason, now.mono));
        self.effects.extend(line.map(Effect::Log));
        let from = before.0;
        self.emit(
            EventKind::Probe {
                probe,
                from,
                to,
                passing,
                reason,
            },
            now,
        );
    }

    fn evaluate_all(&mut self, now: Now) {
        for index in 0..self.scopes.len() {
            self.evaluate(index, now);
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

/// Sets the timer of an entry, unless the timer fires early enough already.
fn update_timer(timers: &mut BTreeSet<(Moment, Key)>, entry: &mut Entry) {
    let next = entry.next_change();
    if next < entry.timer {
        timers.remove(&(entry.timer, entry.key));
        timers.insert((next, entry.key));
        entry.timer = next;
    }
}

#[cfg(test)]
mod simulator;
#[cfg(test)]
mod tests;
