//! The list of alerts and the subscription: both are bounded, and what is dropped is counted.

use std::assert_matches;
use std::time::Duration;

use health_core::CheckStatus;
use health_core::integration::endpoints::timeline;
use health_lag::{AlertEvent, AlertKind, LagMonitor, Level, Sample};
use health_testkit::log::Log;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::sleep;

use crate::metrics::scrape;
use crate::{At, alert_log, one_follower, secs, started, status, unstarted};

/// Makes this many followers critical.
fn alarm(monitor: &LagMonitor, followers: u64) {
    for number in 0..followers {
        let follower = monitor
            .register_follower(&format!("node-{number:05}"))
            .unwrap();
        follower.push_lag(Duration::from_secs(40), 5).unwrap();
    }
}

#[test]
fn a_full_list_keeps_the_newest_alerts() {
    let monitor = unstarted();
    alarm(&monitor, 1_039);
    let alerts = monitor.alerts();
    assert_eq!((alerts.len(), &*alerts[0].follower), (1_024, "node-00015"));
    assert_eq!(monitor.statistics().alerts_dropped, 15);
}

#[tokio::test(start_paused = true)]
async fn a_slow_subscriber_loses_the_oldest_alerts_and_learns_how_many() {
    let monitor = unstarted();
    let mut alerts = monitor.subscribe();
    alarm(&monitor, 1_039);
    assert_eq!(alerts.recv().await, Err(RecvError::Lagged(15)));
    drop(monitor);
    for number in 15..1_039 {
        let alert = alerts.recv().await.unwrap();
        assert_eq!(*alert.follower, format!("node-{number:05}"));
    }
    assert_eq!(alerts.recv().await, Err(RecvError::Closed));
}

#[tokio::test(start_paused = true)]
async fn clearing_the_list_hides_nothing_from_the_check_the_log_or_a_subscriber() {
    let log = Log::default();
    let _capture = log.capture();
    let (health, monitor) = started();
    let mut alerts = monitor.subscribe();
    alarm(&monitor, 1);
    assert_eq!(monitor.take_alerts().len(), 1);
    sleep(secs(2)).await;
    assert_eq!(alert_log(&monitor), [""; 0]);
    assert_eq!(alerts.try_recv().unwrap().event, AlertEvent::Firing);
    assert_eq!(log.lines_with("40 s behind").len(), 1);
    let check = health.run_now("lag").await.unwrap();
    assert_eq!(check.status(), CheckStatus::Unhealthy);
    assert!(scrape(&health).contains(r#"{event="firing",kind="lag"} 1"#));
    monitor.followers()[0].unregister();
    assert_eq!(alert_log(&monitor), ["node-00000 lag:resolved"]);
}

#[tokio::test(start_paused = true)]
async fn each_alert_is_one_line_at_its_level_and_the_check_adds_none() {
    let log = Log::up_to(tracing::Level::INFO);
    let _capture = log.capture();
    let (health, monitor) = started();
    let follower = monitor.register_follower("standby").unwrap();
    for (lag, entries) in [(0.0, 0), (6.6, 1), (40.0, 1), (0.0, 0)] {
        for _ in 0..8 {
            follower
                .push_lag(Duration::from_secs_f64(lag), entries)
                .unwrap();
            sleep(secs(1)).await;
        }
    }
    for (level, fact) in [("WARN", "6.6 s"), ("ERROR", "40 s"), ("INFO", "caught up")] {
        let mut lines = log.lines_with(fact);
        // The node's own status is another event.
        lines.retain(|line| !line.contains("the node is"));
        assert_matches!(&lines[..], [line] if line.contains(level),
            "{}",
            log.text()
        );
    }
    assert_eq!(log.lines_with("check="), [""; 0]);
    assert!(format!("{:?}", timeline(&health)).contains("lag 40 s"));
}

#[test]
fn a_follower_that_leaves_is_not_said_to_have_recovered() {
    let monitor = unstarted();
    alarm(&monitor, 1);
    monitor.followers()[0].unregister();
    assert!(monitor.alerts()[1].message.contains("no longer monitored"));
}

#[tokio::test(start_paused = true)]
async fn one_noisy_sample_does_not_alert_however_late_the_next_one_is() {
    let (monitor, follower) = one_follower();
    follower.push_lag_at(secs(0), 6.0, 3).unwrap();
    assert_eq!(status(&follower, 8).level, Level::Warning);
    follower.push_lag_at(secs(9), 1.0, 3).unwrap();
    assert_eq!(alert_log(&monitor), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_warning_that_becomes_critical_fires_within_the_cooldown() {
    let (monitor, follower) = one_follower();
    for (second, lag) in (0..).zip([6.0, 6.0, 6.0, 40.0, 6.0, 40.0]) {
        follower.push_lag_at(secs(second), lag, 3).unwrap();
    }
    assert_eq!(alert_log(&monitor), ["b lag:firing"; 2]);
    let levels: Vec<_> = monitor.alerts().iter().map(|alert| alert.level).collect();
    assert_eq!(levels, [Level::Warning, Level::Critical]);
}

#[tokio::test(start_paused = true)]
async fn a_pause_is_no_worse_than_the_lag_that_it_causes() {
    use CheckStatus::{Degraded, Healthy, Unhealthy};
    for (pause, expected_status, expected_level) in [
        (3_500, Healthy, None),
        (14_000, Degraded, Some(Level::Warning)),
        (31_000, Unhealthy, Some(Level::Critical)),
    ] {
        let (health, monitor) = started();
        let follower = monitor.register_follower("b").unwrap();
        for millis in (0..=10_000 + pause).step_by(500) {
            sleep(Duration::from_millis(500)).await;
            let sample = Sample::new(millis, millis.min(10_000));
            follower.push(sample).unwrap();
        }
        let check = health.run_now("lag").await.unwrap();
        let level = monitor.alerts().iter().map(|alert| alert.level).max();
        assert_eq!((check.status(), level), (expected_status, expected_level));
        let status = follower.status().unwrap();
        assert!(status.predicted.unwrap().lag > status.critical, "{status}");
        assert_eq!(status.breach_predicted, expected_status == Degraded);
    }
}

#[tokio::test(start_paused = true)]
async fn an_alert_has_the_lag_and_the_backlog_unless_they_are_out_of_date() {
    let (monitor, follower) = one_follower();
    follower.push_lag_at(secs(0), 40.0, 5).unwrap();
    status(&follower, 60);
    let alerts = monitor.alerts();
    let numbers = alerts
        .iter()
        .map(|alert| (alert.kind, alert.lag, alert.backlog));
    assert_eq!(
        numbers.collect::<Vec<_>>(),
        [
            (AlertKind::Lag, Some(secs(40)), Some(5)),
            (AlertKind::NoData, None, None)
        ]
    );
}

#[test]
fn the_keys_in_json_name_the_units() {
    let monitor = unstarted();
    alarm(&monitor, 1);
    let json = serde_json::to_value(&monitor.alerts()[0]).unwrap();
    assert_eq!(json["kind"], "lag");
    assert_eq!(json["event"], "firing");
    assert_eq!(json["level"], "critical");
    assert_eq!(json["lag_seconds"], 40.0);
    assert!(json["at_unix_seconds"].is_f64());
    let message = json["message"].as_str().unwrap();
    assert!(
        message.contains("node-00000") && message.contains("40 s"),
        "{message}"
    );
    let statistics = serde_json::to_value(monitor.statistics()).unwrap();
    assert_eq!(statistics["critical"], 1);
    assert_eq!(statistics["max_lag_seconds"], 40.0);
}

#[tokio::test(start_paused = true)]
async fn a_withdrawn_prediction_is_a_recovery_only_below_the_warning_level() {
    for (plateau, is_recovery) in [(12.0, false), (0.0, true)] {
        let (monitor, follower) = one_follower();
        for second in 0..120_u32 {
            let lag = match second {
                ..24 => f64::from(second) / 2.0,
                24..100 => plateau,
                _ => 0.0,
            };
            follower.push_lag_at(secs(second.into()), lag, 1).unwrap();
        }
        let alerts = monitor.alerts();
        let resolved = alerts
            .iter()
            .filter(|alert| alert.event == AlertEvent::Resolved);
        let resolved: Vec<_> = resolved
            .map(|alert| (alert.kind, alert.is_recovery))
            .collect();
        assert_eq!(
            resolved,
            [
                (AlertKind::PredictedBreach, is_recovery),
                (AlertKind::Lag, true)
            ]
        );
    }
}
