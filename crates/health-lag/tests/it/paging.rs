//! What a subscriber receives from a polled source, and when.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use health_core::{CheckStatus, Health};
use health_lag::{
    AlertEvent, AlertKind, Expected, FollowerReading, LagMonitor, LagOptions, LagSource, Level,
    Readings, Sample, SourceError, async_trait,
};
use tokio::time::{Instant, sleep};

use crate::{alert_log, secs, started};

/// A source of a leader that writes one position per second.
#[derive(Clone)]
struct Source {
    expected: Expected,
    begin: Instant,
    /// `down`, or a word for each connection: its name, and `-` if it is stopped, `!` if it applies
    /// nothing, or `?` if its position is unknown.
    listed: Arc<Mutex<&'static str>>,
}

#[async_trait]
impl LagSource for Source {
    fn expected(&self) -> Expected {
        self.expected.clone()
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let listed = *self.listed.lock().unwrap();
        if listed == "down" {
            return Err(SourceError::new("refused"));
        }
        let leader = self.begin.elapsed().as_secs();
        let mut readings = Readings::new();
        for word in listed.split_whitespace() {
            let applied = if word.ends_with('!') { 0 } else { leader };
            let sample = Sample::new(leader, applied).stopped(word.ends_with('-'));
            let sample = if word.ends_with('?') {
                Err(SourceError::new("silent"))
            } else {
                Ok(sample)
            };
            readings = readings.follower(FollowerReading::new(&word[..1], sample));
        }
        Ok(readings)
    }
}

struct Scene {
    health: Health,
    monitor: LagMonitor,
    listed: Arc<Mutex<&'static str>>,
}

impl Scene {
    /// Returns between two polls.
    async fn start(expected: Expected, listed: &'static str) -> Self {
        Self::start_with(LagOptions::new(), 1, expected, listed).await
    }

    /// The same, with a poll every `interval` seconds.
    async fn start_with(
        options: LagOptions,
        interval: u64,
        expected: Expected,
        listed: &'static str,
    ) -> Self {
        let health = Health::new();
        health.start().unwrap();
        let monitor = LagMonitor::with_options(&health, options).unwrap();
        let listed = Arc::new(Mutex::new(listed));
        let source = Source {
            expected,
            begin: Instant::now(),
            listed: listed.clone(),
        };
        monitor
            .poll("db1", source)
            .interval(secs(interval))
            .start()
            .unwrap();
        sleep(secs(1) / 2).await;
        Self {
            health,
            monitor,
            listed,
        }
    }

    /// Lists these followers for some seconds, and returns the alerts of that time.
    async fn list(&self, listed: &'static str, seconds: u64) -> Vec<String> {
        self.monitor.take_alerts();
        *self.listed.lock().unwrap() = listed;
        sleep(secs(seconds)).await;
        alert_log(&self.monitor)
    }

    async fn status(&self) -> CheckStatus {
        self.health.run_now("lag").await.unwrap().status()
    }
}

const NONE: [&str; 0] = [];

#[tokio::test(start_paused = true)]
async fn a_failing_source_rings_once_after_the_silence_whenever_it_started() {
    for (expected, first, server, listed) in [
        (Expected::AtLeast(1), "down", "db1", "b"),
        (Expected::AtLeast(0), "down", "db1", ""),
        (Expected::AtLeast(0), "", "db1", ""),
        (Expected::AtLeast(1), "b", "b", "b"),
        (Expected::Named("b".into()), "down", "b", "b"),
    ] {
        let scene = Scene::start(expected, first).await;
        assert_eq!(scene.list("down", 9).await, NONE);
        let alerts = scene.list("down", 2).await;
        assert_eq!(alerts, [format!("{server} no_data:firing")]);
        assert!(scene.monitor.alerts()[0].message.contains("refused"));
        assert_eq!(scene.list("down", 300).await, NONE);
        let alerts = scene.list(listed, 60).await;
        assert_eq!(alerts, [format!("{server} no_data:resolved")]);
        assert!(scene.monitor.alerts()[0].is_recovery);
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_that_returns_within_the_silence_does_not_ring() {
    let scene = Scene::start(Expected::AtLeast(1), "b").await;
    assert_eq!(scene.list("down", 8).await, NONE);
    assert_eq!(scene.list("b", 60).await, NONE);
}

#[tokio::test(start_paused = true)]
async fn an_outage_that_turns_into_another_fault_is_no_recovery() {
    for (first, after, expected) in [
        ("b", "b-", ["b stalled:firing", "b no_data:resolved"]),
        (
            "down",
            "",
            ["db1 too_few_followers:firing", "db1 no_data:resolved"],
        ),
    ] {
        let scene = Scene::start(Expected::AtLeast(1), first).await;
        scene.list("down", 30).await;
        let mut alerts = Vec::new();
        for _ in 0..40 {
            alerts.extend(scene.list(after, 1).await);
            assert_eq!(scene.status().await, CheckStatus::Unhealthy);
            assert!(!scene.monitor.alerts().iter().any(|alert| alert.is_recovery));
        }
        assert_eq!(alerts, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_follower_rings_from_its_first_warning_until_it_returns() {
    let scene = Scene::start(Expected::AtLeast(1), "b").await;
    let silent = [
        "b lag:firing",
        "b predicted_breach:firing",
        "b lag:firing",
        "b predicted_breach:resolved",
        "b stalled:firing",
    ];
    let mut alerts = scene.list("b!", 60).await;
    let mut expected = silent.map(str::to_owned);
    // The order of alerts within a second depends on the times of the samples.
    alerts.sort();
    expected.sort();
    assert_eq!(alerts, expected);
    let dropped = [
        "db1 too_few_followers:firing",
        "b lag:resolved",
        "b stalled:resolved",
    ];
    assert_eq!(scene.list("", 60).await, dropped);
    assert_eq!(
        scene.list("b", 60).await,
        ["db1 too_few_followers:resolved"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_short_stop_only_degrades_but_a_long_or_a_repeated_one_rings() {
    let scene = Scene::start(Expected::AtLeast(1), "b").await;
    for _ in 0..3 {
        assert_eq!(scene.list("b-", 9).await, NONE);
        assert_eq!(scene.status().await, CheckStatus::Degraded);
        assert!(scene.monitor.followers_within(secs(60)).unwrap().is_empty());
        assert_eq!(scene.list("b", 61).await, NONE);
    }
    assert_eq!(scene.list("b-", 11).await, ["b stalled:firing"]);
    assert_eq!(scene.status().await, CheckStatus::Unhealthy);
    assert_eq!(scene.list("b", 61).await, ["b stalled:resolved"]);
    for _ in 0..2 {
        assert_eq!(scene.list("b-", 4).await, NONE);
        assert_eq!(scene.list("b", 30).await, NONE);
    }
    assert_eq!(scene.list("b-", 4).await, ["b stalled:firing"]);

    let late = Scene::start(Expected::AtLeast(1), "b-").await;
    assert_eq!(late.status().await, CheckStatus::Unhealthy);
    assert_eq!(late.list("b-", 9).await, NONE);
    assert_eq!(late.list("b-", 2).await, ["b stalled:firing"]);
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_leaves_during_a_critical_alert_is_missed_at_once() {
    const MISSING: &str = "db1 too_few_followers:firing";
    const ENDED: &str = "b stalled:resolved";
    use CheckStatus::{Degraded, Healthy, Unhealthy};
    for (required, before, after, alerts, status) in [
        (2, "a b-", "a", &[MISSING, ENDED][..], Unhealthy),
        // The other connection keeps the name, whose alert ends 5 s later.
        (2, "b b-", "b", &[MISSING], Unhealthy),
        (1, "a b-", "a", &[ENDED], Healthy),
        (2, "a b", "a", &[], Degraded),
    ] {
        let scene = Scene::start(Expected::AtLeast(required), "a b").await;
        // An earlier shortage has begun the cooldown.
        scene.list("", 12).await;
        scene.list(before, 15).await;
        assert_eq!(scene.list(after, 1).await, alerts, "{before}");
        assert_eq!(scene.status().await, status, "{before}");
        let alerts = scene.monitor.alerts();
        assert!(!alerts.iter().any(|alert| alert.is_recovery), "{before}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_prediction_that_comes_true_is_no_recovery() {
    let scene = Scene::start(Expected::AtLeast(1), "b").await;
    scene.list("b!", 40).await;
    let mut alerts = scene.monitor.alerts();
    alerts.retain(|alert| alert.event == AlertEvent::Resolved);
    assert_eq!(alerts.len(), 1);
    assert_eq!(alerts[0].kind, AlertKind::PredictedBreach);
    assert!(!alerts[0].is_recovery && alerts[0].message.starts_with("b is no better"));

    scene.list("b", 10).await;
    let alerts = scene.monitor.alerts();
    assert!(alerts.len() == 2 && alerts.iter().all(|alert| alert.is_recovery));
}

#[tokio::test(start_paused = true)]
async fn one_failed_poll_only_degrades_at_any_interval() {
    for interval in [1, 10, 25, 60] {
        for expected in [Expected::AtLeast(1), Expected::Named("b".into())] {
            let scene = Scene::start_with(LagOptions::new(), interval, expected.clone(), "b").await;
            // The failure follows the first sample, and then a later one.
            for _ in 0..2 {
                assert_eq!(scene.list("down", 2 * interval - 1).await, NONE);
                assert_eq!(scene.status().await, CheckStatus::Degraded, "{interval} s");
                assert_eq!(scene.list("b", 3 * interval + 1).await, NONE);
            }

            let scene = Scene::start_with(LagOptions::new(), interval, expected, "b").await;
            let alerts = scene.list("down", (3 * interval).max(10) + 1).await;
            assert_eq!(alerts, ["b no_data:firing"]);
            assert_eq!(scene.status().await, CheckStatus::Unhealthy);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_silence_of_a_follower_applies_only_to_a_source_of_that_one() {
    for (expected, status) in [
        (Expected::Named("b".into()), CheckStatus::Degraded),
        (Expected::AtLeast(1), CheckStatus::Unhealthy),
    ] {
        let options = LagOptions::new().for_follower("b", LagOptions::new().silence(secs(60)));
        let scene = Scene::start_with(options, 1, expected, "b").await;
        assert_eq!(scene.list("down", 58).await, NONE);
        assert_eq!(scene.status().await, status);
        assert_eq!(scene.list("down", 3).await, ["b no_data:firing"]);
        assert_eq!(scene.status().await, CheckStatus::Unhealthy);
    }
}

#[tokio::test(start_paused = true)]
async fn a_poll_per_minute_starts_quietly_unless_it_has_no_sample() {
    let no_data = &["b no_data:firing"][..];
    for (listed, alerts) in [("b", &NONE[..]), ("down", no_data), ("", no_data)] {
        let expected = Expected::Named("b".into());
        let scene = Scene::start_with(LagOptions::new(), 60, expected, listed).await;
        assert_eq!(scene.list(listed, 59).await, alerts, "{listed:?}");
    }
}

/// The keys of the firing alerts, without repetitions.
fn keys(monitor: &LagMonitor) -> String {
    let alerts = monitor.firing_alerts();
    let keys: BTreeSet<_> = alerts.iter().map(|alert| &*alert.key).collect();
    Vec::from_iter(keys).join(" ")
}

#[tokio::test(start_paused = true)]
async fn a_fault_has_one_key_in_an_old_and_in_a_new_process() {
    for (fault, expected) in [
        ("a b-", "db/b"),
        ("a b!", "db/b"),
        ("a", "db"),
        ("down", "db"),
    ] {
        let source = Source {
            expected: Expected::AtLeast(2),
            begin: Instant::now(),
            listed: Arc::new(Mutex::new("a b")),
        };
        // Only in the old process do the names of the followers end with a number.
        let (_old_health, old) = started();
        let other = Source {
            listed: Arc::new(Mutex::new("a b")),
            ..source.clone()
        };
        old.poll("other", other).start().unwrap();
        old.poll("db", source.clone()).start().unwrap();
        let mut events = old.subscribe();
        sleep(secs(5)).await;

        *source.listed.lock().unwrap() = fault;
        let (_new_health, new) = started();
        new.poll("db", source.clone()).start().unwrap();
        sleep(secs(60)).await;
        old.take_alerts();
        assert_eq!([keys(&old), keys(&new)], [expected; 2], "{fault}");

        *source.listed.lock().unwrap() = "a b";
        sleep(secs(60)).await;
        assert_eq!([keys(&old), keys(&new)], [""; 2], "{fault}");
        while let Ok(alert) = events.try_recv() {
            assert_eq!(&*alert.key, expected, "{alert:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_key_of_missing_data_does_not_depend_on_the_previous_fault() {
    for (expected, before, after, key) in [
        (Expected::AtLeast(1), "down", "", "db"),
        (Expected::AtLeast(1), "", "down", "db"),
        (Expected::AtLeast(1), "down", "b?", "db"),
        (Expected::AtLeast(1), "b?", "down", "db"),
        (Expected::AtLeast(1), "down", "b-", "db/b"),
        (Expected::Named("b".into()), "down", "b?", "db/b"),
        (Expected::Named("b".into()), "b?", "down", "db/b"),
    ] {
        let source = Source {
            expected,
            begin: Instant::now(),
            listed: Arc::new(Mutex::new("b")),
        };
        let mut processes = Vec::new();
        for listed in ["b", before, after] {
            *source.listed.lock().unwrap() = listed;
            let (health, monitor) = started();
            let poller = monitor.poll("db", source.clone());
            poller.expect_follower("b").start().unwrap();
            processes.push((health, monitor));
            sleep(secs(60)).await;
        }

        for (_, monitor) in &processes {
            assert_eq!(keys(monitor), key, "{before:?}, then {after:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_firing_alert_is_critical_only_while_the_lag_is() {
    let (_health, monitor) = started();
    let follower = monitor.register_follower("b").unwrap();

    for (lag, level, events) in [
        (40, Level::Critical, 1),
        (15, Level::Warning, 0),
        (40, Level::Critical, 1),
    ] {
        for _ in 0..90 {
            sleep(secs(1)).await;
            follower.push_lag(secs(lag), 0).unwrap();
        }

        let firing = monitor.firing_alerts();
        let [alert] = firing.as_slice() else {
            panic!("{firing:?}")
        };
        assert_eq!((alert.level, alert.lag), (level, Some(secs(lag))));
        let mut published = monitor.take_alerts();
        published.retain(|alert| alert.kind == AlertKind::Lag);
        assert_eq!(published.len(), events, "{published:?}");
    }
}
