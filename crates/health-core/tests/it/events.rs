//! Subscribers: events are numbered, missed events are counted, and a slow subscriber delays
//! nothing.

use std::future::pending;
use std::panic::resume_unwind;
use std::sync::{Arc, Mutex};

use health_core::{
    CheckExt, CheckStatus, Event, EventKind, Health, Outcome, Probe, Report, ReporterSpec,
    check_fn, model::Lifecycle,
};
use tokio::time::sleep;

use crate::support::{ManualCheck, Meter, metered, secs, settle};

/// Counts events. Each gap in their numbers must be reported as missed.
#[derive(Default)]
struct EventCounter {
    last: Option<u64>,
    events: u64,
    missed: u64,
    report: Option<Arc<Report>>,
}

impl EventCounter {
    fn take(&mut self, event: &Event) {
        let seq = event.seq;
        let gap = self.last.map_or(0, |last| seq - last - 1);
        if let EventKind::Missed { count, report, .. } = &event.kind {
            // The first event may be one of those that were missed.
            assert!(self.last.is_none() || gap + 1 == *count, "before {seq}");
            self.missed += count;
            self.report = Some(Arc::clone(report));
        } else {
            assert_eq!(gap, 0, "before {seq}");
            self.events += 1;
        }
        self.last = Some(seq);
    }
}

#[tokio::test(start_paused = true)]
async fn events_are_in_order() {
    let health = Health::new();
    let mut events = health.subscribe();
    let manual = ManualCheck::new(Outcome::healthy);
    health.register(manual.check("db").critical()).unwrap();

    health.start().unwrap();
    health.run_now("db").await.unwrap();
    manual.set(|| Outcome::unhealthy("down"));
    health.run_now("db").await.unwrap();
    health.disable("db").unwrap();
    health.unregister("db").unwrap();
    health.stop().await;
    drop(health);

    let mut received = Vec::new();
    let mut counter = EventCounter::default();
    while let Some(event) = events.next().await {
        counter.take(&event);
        received.push(match &event.kind {
            EventKind::Result { check, .. } => format!("result {}", check.status()),
            EventKind::Transition { check, from, .. } => format!("{from} -> {}", check.status()),
            EventKind::Probe { probe, to, .. } => format!("{probe} {to}"),
            EventKind::Lifecycle { from, to, .. } => format!("node {from} -> {to}"),
            EventKind::Registered { check, .. } => format!("registered {}", check.cause()),
            EventKind::Unregistered { name, .. } => format!("unregistered {name}"),
            _ => unreachable!(),
        });
    }

    assert_eq!(counter.events, counter.last.unwrap(), "consecutive from 1");
    assert_eq!(
        received,
        [
            "registered pending",
            "unknown -> healthy",
            "node starting -> running",
            "health healthy",
            "ready healthy",
            "live healthy",
            "startup healthy",
            "result healthy",
            "healthy -> unhealthy",
            "health unhealthy",
            "ready unhealthy",
            "result unhealthy",
            "unhealthy -> unknown",
            "health healthy",
            "ready healthy",
            "registered disabled",
            "unregistered db",
            "node running -> stopping",
            "health stopping",
            "ready stopping",
            "live stopping",
            "startup stopping",
            "node stopping -> stopped",
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn missed_events_are_counted_and_come_with_the_present_report() {
    let health = Health::new();
    let part = health.register_reporter(ReporterSpec::new("part")).unwrap();
    health.start().unwrap();
    let mut events = health.subscribe();

    let (mut counter, mut reports) = (EventCounter::default(), 0);
    for burst in [1, 100, 1000, 3, 5000] {
        for _ in 0..burst {
            part.set_degraded("slow");
            part.set_healthy();
        }
        part.set_unhealthy(format!("burst {burst}"));
        for _ in 0..burst % 300 {
            counter.take(&events.next().await.unwrap());
        }

        if let Some(report) = counter.report.take() {
            reports += 1;
            let state = report.check("part").unwrap();
            assert_eq!(state.status(), CheckStatus::Unhealthy);
            assert_eq!(state.message(), format!("burst {burst}"));
        }
    }

    health.stop().await;
    drop((part, health));
    while let Some(event) = events.next().await {
        counter.take(&event);
    }
    assert!(counter.missed > 10_000, "{}", counter.missed);
    assert!(reports >= 2, "{reports} reports");
}

/// Counts the events of `health` on a task of its own, in a certain manner.
fn follow(health: &Health, manner: &'static str) -> Arc<Mutex<EventCounter>> {
    let counter = Arc::new(Mutex::new(EventCounter::default()));
    let (mut events, shared) = (health.subscribe(), Arc::clone(&counter));
    health.spawn(async move {
        while let Some(event) = events.next().await {
            shared.lock().unwrap().take(&event);
            match manner {
                "slow" => sleep(secs(60)).await,
                "hung" => pending().await,
                // Panics without calling the panic hook, which prints.
                "panics" => resume_unwind(Box::new("no")),
                _ => {}
            }
        }
    });
    counter
}

#[tokio::test(start_paused = true)]
async fn a_slow_hung_or_panicking_subscriber_delays_nothing() {
    let health = Health::new();
    let [brisk, slow, hung, panics] =
        ["brisk", "slow", "hung", "panics"].map(|manner| follow(&health, manner));
    let meter = Meter::default();
    health
        .register(metered("brisk", &meter, || async {}).interval(secs(1)))
        .unwrap();
    let part = health.register_reporter(ReporterSpec::new("part")).unwrap();

    settle().await;
    assert_eq!(brisk.lock().unwrap().events, 0, "not started yet");

    health.start().unwrap();
    sleep(secs(600)).await;
    meter.assert_cadence("brisk", secs(1), 597);

    part.set_unhealthy("in the end");
    sleep(secs(3600)).await;

    let brisk = brisk.lock().unwrap();
    assert!(brisk.events > 4000 && brisk.missed == 0);
    assert_eq!(Some(brisk.events), brisk.last, "from the first on");
    for counter in [hung, panics] {
        assert_eq!(counter.lock().unwrap().events, 1);
    }
    let slow = slow.lock().unwrap();
    assert!(
        slow.missed > 3000 && slow.events > 0,
        "missed {}, received {}",
        slow.missed,
        slow.events
    );
    let report = slow.report.as_ref().expect("it missed events");
    assert_eq!(
        report.check("part").unwrap().status(),
        CheckStatus::Unhealthy
    );
    assert!(health.verdict(Probe::Ready).passing);
}

#[tokio::test(start_paused = true)]
async fn a_subscription_ends_with_its_health() {
    let health = Health::new();
    health.start().unwrap();
    let mut events = health.subscribe();
    drop(health);
    while events.next().await.is_some() {}
    assert!(events.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_spawned_task_runs_from_the_start_to_the_stop() {
    let ended = Arc::new(());
    let health = Health::new();
    for early in [true, false] {
        if !early {
            health.start().unwrap();
        }

        let (ended, mut events) = (Arc::clone(&ended), health.subscribe());
        let events_seen = Arc::new(Mutex::new(0));
        let count = Arc::clone(&events_seen);
        health.spawn(async move {
            while events.next().await.is_some() {
                *count.lock().unwrap() += 1;
            }
            drop(ended);
        });

        if early {
            settle().await;
            assert_eq!(*events_seen.lock().unwrap(), 0, "before the start");
        } else {
            health.register(check_fn("db", |_| async { true })).unwrap();
            sleep(secs(1)).await;
            assert!(*events_seen.lock().unwrap() > 0);
        }
    }

    health.spawn(async { resume_unwind(Box::new("its panic is its own")) });
    settle().await;
    assert_eq!(Arc::strong_count(&ended), 3);

    health.stop().await;
    assert_eq!(Arc::strong_count(&ended), 1);
}

#[test]
fn a_shutdown_can_begin_without_writing_the_log() {
    let health = Health::new();
    let pending =
        health_core::integration::shutdown::begin_shutdown_deferring_logs(&health, secs(25));
    assert_eq!(health.lifecycle(), Lifecycle::Stopping);
    assert!(!health.verdict(Probe::Ready).passing);
    pending.write();
}
