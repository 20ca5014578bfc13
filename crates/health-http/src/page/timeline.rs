//! The timeline of the page: the latest changes of checks, probes and the node.

use std::collections::{HashSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use health_core::model::Cause;
use health_core::{
    CheckState, CheckStatus, Event, EventKind, Health, Impact, NodeStatus, Probe, Report,
};
use serde::Serialize;

use crate::formats::time::unix_millis;

/// How many transitions are kept.
const MAX_TRANSITIONS: usize = 200;

/// A change of a status.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Transition {
    /// Identifies the transition on the page.
    seq: u64,
    /// Milliseconds since 1970.
    at: u64,
    subject: String,
    from: &'static str,
    to: &'static str,
    message: String,
}

#[derive(Debug, Default)]
struct Entries {
    /// The newest first.
    transitions: VecDeque<Arc<Transition>>,
    /// When the status of the node changed last.
    since: Option<SystemTime>,
    is_live_failing: bool,
    last_seq: u64,
    /// The checks that have reported a problem.
    failing: HashSet<String>,
    /// Changes to degraded that were only caused by checks without a first result. They are shown if a check fails.
    withheld: Vec<Transition>,
}

impl Entries {
    fn insert(&mut self, mut transition: Transition) {
        self.last_seq += 1;
        transition.seq = self.last_seq;
        self.transitions.push_front(Arc::new(transition));
        self.transitions.truncate(MAX_TRANSITIONS);
    }

    /// Adds a change of the node's status or readiness, unless it is a false alarm.
    fn insert_status(&mut self, mut transition: Transition) {
        let is_same = |it: &mut Transition| it.subject == transition.subject;
        if let Some(withheld) = self.withheld.extract_if(.., is_same).next() {
            transition.from = withheld.from;
        }
        let was_well = [NodeStatus::Starting, NodeStatus::Healthy].map(NodeStatus::as_str);
        if transition.to == NodeStatus::Degraded.as_str()
            && was_well.contains(&transition.from)
            && self.failing.is_empty()
        {
            self.withheld.push(transition);
        } else if transition.from != transition.to {
            self.insert(transition);
        }
    }

    /// Adds the failure of a check, and the changes that were withheld until then.
    fn insert_failure(&mut self, failure: &Transition) {
        self.failing.insert(failure.subject.clone());
        self.insert(failure.clone());
        for mut transition in std::mem::take(&mut self.withheld) {
            transition.at = failure.at;
            transition.message = format!("{}: {}", failure.subject, failure.message);
            self.insert(transition);
        }
    }

    fn reset_failing(&mut self, report: &Report) {
        let failing = report.checks.iter().filter(|check| is_failing(check));
        self.failing = failing.map(|check| check.name().to_owned()).collect();
    }
}

/// Whether the check counts for the node, and has reported a problem.
fn is_failing(check: &CheckState) -> bool {
    let counts = check.enabled && check.spec.impact != Impact::Informational;
    counts && check.status != CheckStatus::Healthy && check.cause != Cause::Pending
}

/// The latest transitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timeline {
    entries: Arc<Mutex<Entries>>,
}

impl Timeline {
    /// Records the transitions from this call on, until the node is dropped.
    pub(crate) fn record(self, health: &Health) -> impl Future<Output = ()> + use<> {
        let mut events = health.subscribe();
        self.entries().reset_failing(&health.report());
        async move {
            while let Some(event) = events.next().await {
                self.add(&event);
            }
        }
    }

    /// The transitions, the newest first, and when the status of the node changed last.
    pub(crate) fn read(&self) -> (Vec<Arc<Transition>>, Option<SystemTime>) {
        let entries = self.entries();
        (entries.transitions.iter().cloned().collect(), entries.since)
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, event: &Event) {
        let mut entries = self.entries();
        match (&event.kind, transition(event)) {
            (EventKind::Transition { check, .. }, Some(failure)) if is_failing(check) => {
                entries.insert_failure(&failure);
            }
            (EventKind::Transition { check, .. }, Some(transition)) => {
                entries.failing.remove(check.name());
                entries.insert(transition);
            }
            (EventKind::Probe { probe, passing, .. }, Some(transition)) => {
                if *probe == Probe::Health {
                    entries.since = Some(event.at);
                }
                if *probe != Probe::Live {
                    entries.insert_status(transition);
                } else if entries.is_live_failing == *passing {
                    // The status that liveness shows may also change while it passes.
                    entries.is_live_failing = !passing;
                    entries.insert(transition);
                }
            }
            (EventKind::Unregistered { name }, _) => _ = entries.failing.remove(&**name),
            (EventKind::Missed { report, .. }, _) => entries.reset_failing(report),
            _ => {}
        }
    }
}

/// The entry for an event; `None` for one that the timeline does not show.
fn transition(event: &Event) -> Option<Transition> {
    let (subject, from, to, message) = match &event.kind {
        // The first healthy result is expected.
        EventKind::Transition { check, .. } if check.healthy() && check.runs <= 1 => return None,
        EventKind::Transition { check, from } => {
            let message = check.problem().unwrap_or_default();
            (check.name(), from.as_str(), check.status.as_str(), message)
        }
        EventKind::Probe {
            probe,
            from,
            to,
            passing,
            reason,
        } => {
            let (from, to) = match (probe, passing) {
                (Probe::Health | Probe::Ready, _) => (*from, *to),
                (Probe::Live, true) => (NodeStatus::Unhealthy, NodeStatus::Healthy),
                (Probe::Live, false) => (NodeStatus::Healthy, NodeStatus::Unhealthy),
                (Probe::Startup, _) => return None,
            };
            let failing = to != NodeStatus::Healthy;
            let message = if failing { reason.as_ref() } else { "" };
            (subject(*probe), from.as_str(), to.as_str(), message.into())
        }
        _ => return None,
    };
    Some(Transition {
        seq: 0,
        at: unix_millis(event.at),
        subject: subject.to_owned(),
        from,
        to,
        message: message.into_owned(),
    })
}

fn subject(probe: Probe) -> &'static str {
    match probe {
        Probe::Health => "the node",
        Probe::Ready => "readiness",
        Probe::Live => "liveness",
        Probe::Startup => "startup",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use health_core::ReporterSpec;

    #[tokio::test]
    async fn the_newest_transitions_are_kept() {
        let health = Health::new();
        let mut events = health.subscribe();
        let timeline = Timeline::default();
        let queue = health.reporter(ReporterSpec::new("queue")).unwrap();
        let read = |timeline: &Timeline| -> Vec<String> {
            let line = |it: &Arc<Transition>| format!("{} {}>{}", it.subject, it.from, it.to);
            timeline.read().0.iter().map(line).collect()
        };
        for round in 0..MAX_TRANSITIONS {
            queue.set_degraded(format!("round {round}"));
            queue.set_healthy();
            for _ in 0..2 {
                loop {
                    let event = events.next().await.unwrap();
                    timeline.add(&event);
                    if matches!(event.kind, EventKind::Transition { .. }) {
                        break;
                    }
                }
            }
        }
        let lines = read(&timeline);
        assert_eq!(lines.len(), MAX_TRANSITIONS);
        assert_eq!(lines[0], "queue degraded>healthy");
        assert_eq!(lines[1], "queue healthy>degraded");
    }

    #[tokio::test(start_paused = true)]
    async fn changes_of_readiness_and_liveness_have_a_reason() {
        let health = Health::new();
        let mut events = health.subscribe();
        let timeline = Timeline::default();
        let worker = ReporterSpec::new("worker").critical().live();
        let worker = health.reporter(worker).unwrap();
        health.start().unwrap();
        worker.set_healthy();
        worker.set_unhealthy("stuck");
        worker.set_healthy();
        health.begin_shutdown();
        loop {
            let event = events.next().await.unwrap();
            timeline.add(&event);
            if let EventKind::Probe {
                probe: Probe::Startup,
                to: NodeStatus::Stopping,
                ..
            } = event.kind
            {
                break;
            }
        }
        let lines = |subject: &str| -> Vec<String> {
            let (transitions, _) = timeline.read();
            let matching = transitions.iter().rev().filter(|it| it.subject == subject);
            matching
                .map(|it| format!("{}>{} {}", it.from, it.to, it.message))
                .collect()
        };
        let failing = "healthy>unhealthy 1 of 1 check not healthy: worker";
        assert_eq!(lines("liveness"), [failing, "unhealthy>healthy "]);
        assert!(lines("readiness").iter().any(|line| line == failing));
    }
}
