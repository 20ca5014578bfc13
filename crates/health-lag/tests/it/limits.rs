//! Limits per follower, on the backlog, and from a configuration.

use health_core::Health;
use health_lag::{LagMonitor, Level, Limits, Sample};

use crate::{alert_log, conditions, push, secs, status};

#[test]
fn a_delayed_follower_raises_no_alarm_within_its_limits() {
    let limits = Limits::new().warning(secs(70)).critical(secs(90));
    let monitor = LagMonitor::builder(&Health::new())
        .limits("delayed", limits)
        .build()
        .unwrap();
    let delayed = monitor.follower("delayed").unwrap();
    for second in 0..=200 {
        push(&delayed, second, second, second.saturating_sub(60));
    }
    assert_eq!(alert_log(&monitor), [""; 0]);
    for second in 201..=215 {
        push(&delayed, second, second, 140);
    }
    assert_eq!(conditions(&status(&delayed, 215)), ["stalled"]);
    let other = monitor.follower("other").unwrap();
    assert_eq!(status(&other, 0).critical, secs(30));
}

#[test]
fn the_backlog_has_levels_with_hysteresis() {
    use Level::{Critical, Normal, Warning};
    let monitor = LagMonitor::builder(&Health::new())
        .warning_backlog(100)
        .critical_backlog(1_000)
        .build()
        .unwrap();
    let slot = monitor.follower("slot").unwrap();
    let cases = [
        (99, Normal),
        (100, Warning),
        (95, Warning),
        (89, Normal),
        (1_001, Critical),
    ];
    for (second, (retained, level)) in (0..).zip(cases) {
        slot.push_at(secs(second), Sample::new(7, 7).retained(retained))
            .unwrap();
        assert_eq!(status(&slot, second).level, level, "{retained}");
    }
    assert_eq!(
        status(&slot, 4).explain(),
        "caught up, backlog 1001, limit 1000"
    );
}

#[cfg(feature = "deserialize")]
#[test]
fn a_configuration_is_validated() {
    let build = |json| -> Result<_, Box<dyn std::error::Error>> {
        Ok(LagMonitor::builder(&Health::new())
            .configure(&serde_json::from_str(json)?)
            .build()?)
    };
    for (json, prediction) in [
        ("{}", Some(60)),
        (r#"{"prediction": "2m"}"#, Some(120)),
        (r#"{"prediction": "off"}"#, None),
    ] {
        assert_eq!(
            build(json).unwrap().policy().prediction,
            prediction.map(secs)
        );
    }
    for (json, words) in [
        (r#"{"warn": "5s"}"#, "unknown field"),
        (r#"{"followers": {"a": {"delay": "5s"}}}"#, "unknown field"),
        (r#"{"warning": 5}"#, "with a unit"),
        (r#"{"warning": "1m"}"#, "not below"),
    ] {
        let error = build(json).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}

#[cfg(feature = "deserialize")]
#[test]
fn a_configuration_overrides_only_its_keys() {
    let json = r#"{"warning": "2s", "followers": {"16/main": {"critical": "99s"}}}"#;
    let monitor = LagMonitor::builder(&Health::new())
        .limits("16/main", Limits::new().warning(secs(70)))
        .configure(&serde_json::from_str(json).unwrap())
        .warning(secs(3))
        .build()
        .unwrap();
    assert_eq!(monitor.policy().warning, secs(2));
    let status = status(&monitor.follower("16_main").unwrap(), 0);
    assert_eq!((status.warning, status.critical), (secs(70), secs(99)));
}

#[cfg(feature = "deserialize")]
#[tokio::test(start_paused = true)]
async fn a_configuration_overrides_the_options_of_a_poller() {
    use health_lag::{LagSource, Readings, SourceError};

    struct NoFollowers;

    #[async_trait::async_trait]
    impl LagSource for NoFollowers {
        async fn poll(&self) -> Result<Readings, SourceError> {
            Ok(Readings::new())
        }
    }

    let health = Health::new();
    let monitor = LagMonitor::new(&health).unwrap();
    let config = serde_json::from_str(r#"{"interval": "10s", "min_followers": 1}"#).unwrap();
    let poller = monitor.poll("db", NoFollowers).configure(&config);
    let polling = poller.interval(secs(1)).start().unwrap();
    health.start().unwrap();
    tokio::time::sleep(secs(25)).await;
    assert_eq!(polling.state().polls, 3);
    assert!(monitor.get("missing:db").is_some());
}
