//! `/health/events`: transitions as server-sent events (`text/event-stream` of the HTML standard).

use std::fmt;
use std::future::ready;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use health_core::{CheckState, CheckStatus, Event, EventKind, Health, Probe, Subscription};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::clock;
use crate::formats::time::Timestamp;

/// The longest time without an event; then a `beat` is sent.
const BEAT_INTERVAL: Duration = Duration::from_secs(5);

/// The body of the response. A client that reads too slowly loses events, and receives a `missed`
/// event with their number.
pub(crate) struct EventStream {
    next: Pin<Box<dyn Future<Output = (EventEncoder, Option<Bytes>)> + Send + Sync>>,
    end: Option<Pin<Box<dyn Future<Output = ()> + Send + Sync>>>,
}

impl EventStream {
    pub(crate) fn new(health: Health) -> Self {
        // A browser reconnects after two seconds.
        let first = [b"retry: 2000\n", &*beat(&health)].concat();
        let encoder = EventEncoder {
            events: health.subscribe(),
            health,
        };
        Self {
            next: Box::pin(ready((encoder, Some(first.into())))),
            end: None,
        }
    }

    /// Ends the stream when `end` completes.
    pub(crate) fn end_when(&mut self, end: impl Future<Output = ()> + Send + Sync + 'static) {
        self.end = Some(Box::pin(end));
    }

    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if let Some(end) = &mut self.end
            && end.as_mut().poll(cx).is_ready()
        {
            return Poll::Ready(None);
        }
        self.next.as_mut().poll(cx).map(|(encoder, bytes)| {
            self.next = Box::pin(encoder.next());
            bytes
        })
    }
}

impl fmt::Debug for EventStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventStream").finish_non_exhaustive()
    }
}

struct EventEncoder {
    events: Subscription,
    /// The subscription does not keep the node alive.
    health: Health,
}

impl EventEncoder {
    /// The next event to send, or a `beat`; `None` at the end of the events.
    async fn next(mut self) -> (Self, Option<Bytes>) {
        let text = async {
            loop {
                let event = self.events.next().await?;
                if let Some(text) = text(&event) {
                    return Some(text);
                }
            }
        };
        let text = timeout(BEAT_INTERVAL, text).await;
        let text = text.unwrap_or_else(|_| Some(beat(&self.health)));
        (self, text)
    }
}

fn beat(health: &Health) -> Bytes {
    let status = health.verdict(Probe::Health).status;
    let readiness = health.verdict(Probe::Ready).status;
    let at = Timestamp(clock::wall());
    let data = json!({ "timestamp": at, "status": status, "readiness": readiness });
    format!("event: beat\ndata: {data}\n\n").into()
}

/// The text of an event; `None` for a result that changed nothing.
fn text(event: &Event) -> Option<Bytes> {
    let at = Timestamp(event.at);
    let (name, data) = match &event.kind {
        EventKind::Transition { check, from, .. } => {
            ("transition", check_json(check, at, Some(*from)))
        }
        EventKind::Probe {
            probe,
            from,
            to,
            passing,
            reason,
            ..
        } => (
            "probe",
            json!({
                "timestamp": at, "probe": probe, "from": from, "to": to, "passing": passing,
                "message": reason.as_ref(),
            }),
        ),
        EventKind::Lifecycle { from, to, .. } => (
            "lifecycle",
            json!({ "timestamp": at, "from": from, "to": to }),
        ),
        EventKind::Registered { check, .. } => ("registered", check_json(check, at, None)),
        EventKind::Unregistered { name, .. } => (
            "unregistered",
            json!({ "timestamp": at, "name": name.as_ref() }),
        ),
        EventKind::Missed { count, report, .. } => {
            let data = json!({ "timestamp": at, "count": count, "status": report.status });
            return Some(format!("event: missed\ndata: {data}\n\n").into());
        }
        _ => return None,
    };
    // JSON has no line breaks, so one `data` line holds it.
    Some(format!("event: {name}\nid: {}\ndata: {data}\n\n", event.seq).into())
}

/// The data of an event about a check.
fn check_json(check: &CheckState, at: Timestamp, from: Option<CheckStatus>) -> Value {
    let mut data = json!({
        "timestamp": at, "name": check.name(), "status": check.status(), "cause": check.cause(),
        "impact": check.spec().impact(), "message": check.reason(), "enabled": check.is_enabled(),
    });
    // A transition also has the status from which it changed.
    if let (Some(from), Some(data)) = (from, data.as_object_mut()) {
        data.insert("from".into(), json!(from));
        data.insert("to".into(), json!(check.status()));
    }
    data
}

#[cfg(test)]
mod tests {
    use super::*;
    use health_core::ReporterSpec;

    #[tokio::test]
    async fn each_transition_is_one_event() {
        let health = Health::new();
        let mut events = health.subscribe();
        let queue = health
            .register_reporter(ReporterSpec::new("queue"))
            .unwrap();
        queue.set_healthy();
        queue.set_healthy();
        queue.set_degraded("a\nb");
        drop(queue);
        for (name, part) in [
            ("registered", r#""status":"starting""#),
            ("transition", r#""to":"healthy""#),
            ("transition", r#""message":"a b""#),
            ("transition", r#""from":"degraded""#),
        ] {
            let event = loop {
                if let Some(text) = text(&events.next().await.unwrap()) {
                    break String::from_utf8(text.to_vec()).unwrap();
                }
            };
            let lines: Vec<&str> = event.split('\n').collect();
            assert_eq!(lines.len(), 5, "{event}");
            assert_eq!(lines[0], format!("event: {name}"));
            assert!(lines[1].starts_with("id: "), "{event}");
            let data: Value = serde_json::from_str(&lines[2]["data: ".len()..]).unwrap();
            assert_eq!(data["name"], "queue");
            assert!(event.contains(part), "{event}");
        }
    }
}
