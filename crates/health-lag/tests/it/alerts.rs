//! The log of alerts and the stream of events: both are bounded, and what is dropped is counted.

use std::time::Duration;

use health_core::Health;
use health_lag::{Alert, LagEvent, LagMonitor, Level};

use crate::{secs, unstarted};

/// Makes this many followers critical.
fn alarm(monitor: &LagMonitor, followers: u64) {
    for number in 0..followers {
        let name = format!("node-{number:05}");
        let follower = monitor.follower_at(name.as_str(), Duration::ZERO).unwrap();
        follower.push_lag_at(secs(1), 40.0, 5).unwrap();
    }
}

#[test]
fn a_full_log_keeps_the_newest_alerts() {
    let monitor = LagMonitor::builder(&Health::new())
        .alert_log(10)
        .build()
        .unwrap();
    alarm(&monitor, 25);
    let page = monitor.alerts().since(1);
    let numbers: Vec<_> = page.alerts.iter().map(|it| it.sequence).collect();
    assert_eq!(numbers, (16..=25).collect::<Vec<_>>());
    assert_eq!((page.missed, page.next), (15, 26));
    assert_eq!(monitor.alerts().dropped(), 15);
    assert_eq!(monitor.statistics_at(secs(1)).alerts_dropped, 15);
    assert!(monitor.alerts().since(page.next).alerts.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_slow_subscriber_loses_the_oldest_events_and_learns_how_many() {
    let monitor = unstarted();
    let mut events = monitor.subscribe();
    // Each follower causes a transition and an alert.
    alarm(&monitor, 150);
    assert_eq!(events.next().await, Some(LagEvent::Missed { count: 44 }));
    let Some(LagEvent::Transition(first)) = events.next().await else {
        panic!("expected a transition")
    };
    assert_eq!(&*first.follower, "node-00022");
    assert_eq!(first.to.level, Level::Critical);
    drop(monitor);
    let mut last = 0;
    while let Some(event) = events.next().await {
        if let LagEvent::Alert(alert) = event {
            last = alert.sequence;
        }
    }
    assert_eq!(last, 150, "the stream ends after the last alert");
}

#[test]
fn the_keys_in_json_name_the_units() {
    let monitor = unstarted();
    alarm(&monitor, 1);
    let alert: &Alert = &monitor.alerts().since(1).alerts[0];
    let json = serde_json::to_value(alert).unwrap();
    assert_eq!(json["sequence"], 1);
    assert_eq!(json["kind"], "lag");
    assert_eq!(json["event"], "firing");
    assert_eq!(json["level"], "critical");
    assert_eq!(json["at_seconds"], 1.0);
    let message = json["message"].as_str().unwrap();
    assert!(
        message.starts_with("node-00000: lag is critical: lag 40 s"),
        "{message}"
    );
    let statistics = serde_json::to_value(monitor.statistics_at(secs(1))).unwrap();
    assert_eq!(statistics["critical"], 1);
    assert_eq!(statistics["max_lag_seconds"], 40.0);
    let policy = serde_json::to_value(monitor.policy()).unwrap();
    assert_eq!(policy["critical_seconds"], 30.0);
}

#[test]
fn the_json_of_an_alert_event_has_no_duplicate_key() {
    let monitor = unstarted();
    alarm(&monitor, 1);
    let alert = monitor.alerts().since(1).alerts.remove(0);
    let json = serde_json::to_string(&LagEvent::Alert(alert)).unwrap();
    assert_eq!(json.matches(r#""event":"#).count(), 1, "{json}");
}
