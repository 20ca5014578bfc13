//! The timeline of the page: the latest changes of checks, probes and the node.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use health_core::{Event, EventKind, NodeStatus, Probe, Subscription};
use serde::Serialize;

use crate::clock;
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
}

impl Entries {
    fn insert(&mut self, mut transition: Transition) {
        self.clamp_to_now(transition.at);
        self.last_seq += 1;
        transition.seq = self.last_seq;
        self.transitions.push_front(Arc::new(transition));
        self.transitions.truncate(MAX_TRANSITIONS);
    }

    /// Corrects times that are in the future, because the clock was set back: they become `at` or now.
    fn clamp_to_now(&mut self, at: u64) {
        let now = clock::wall();
        self.since = self.since.map(|since| since.min(now));
        let now = unix_millis(now);
        for transition in self.transitions.iter_mut().take_while(|it| it.at > now) {
            Arc::make_mut(transition).at = at.min(now);
        }
    }
}

/// The latest transitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timeline {
    entries: Arc<Mutex<Entries>>,
}

impl Timeline {
    /// Records the transitions among `events`, until the node is dropped.
    pub(crate) async fn record(self, mut events: Subscription) {
        while let Some(event) = events.next().await {
            self.add(&event);
        }
    }

    /// The transitions, the newest first, and when the status of the node changed last.
    pub(crate) fn read(&self) -> (Vec<Arc<Transition>>, Option<SystemTime>) {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.clamp_to_now(u64::MAX);
        (entries.transitions.iter().cloned().collect(), entries.since)
    }

    fn add(&self, event: &Event) {
        let Some(transition) = transition(event) else {
            return;
        };
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        match event.kind {
            EventKind::Probe {
                probe: Probe::Health,
                ..
            } => entries.since = Some(event.at),
            // The status that liveness shows may change while it passes.
            EventKind::Probe {
                probe: Probe::Live,
                passing,
                ..
            } if std::mem::replace(&mut entries.is_live_failing, !passing) != passing => return,
            _ => {}
        }
        entries.insert(transition);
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
    use std::time::Duration;

    use super::*;
    use health_core::{Health, Outcome, ReporterSpec};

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

    #[tokio::test]
    async fn after_the_clock_was_set_back_new_transitions_are_first() {
        let health = Health::new();
        let mut events = health.subscribe();
        let timeline = Timeline::default();
        let queue = health.reporter(ReporterSpec::new("queue")).unwrap();
        for (ahead, outcome) in [
            (Duration::from_secs(3_600), Outcome::degraded("before")),
            (Duration::ZERO, Outcome::unhealthy("after")),
        ] {
            queue.report(outcome);
            loop {
                let mut event = Event::clone(&*events.next().await.unwrap());
                if let EventKind::Transition { .. } = event.kind {
                    event.at += ahead;
                    timeline.add(&event);
                    break;
                }
            }
        }
        let (transitions, _) = timeline.read();
        assert_eq!(transitions[0].to, "unhealthy", "{transitions:?}");
        assert!(transitions[1].at <= unix_millis(clock::wall()));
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
