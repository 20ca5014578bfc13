//! Limits per follower, on the backlog, and from a configuration.

use health_lag::{LagOptions, Level, Sample};

use crate::{At, alert_log, conditions, push, secs, status, unstarted_with};

fn limits(warning: u64, critical: u64) -> LagOptions {
    LagOptions::new()
        .warning(secs(warning))
        .critical(secs(critical))
}

#[tokio::test(start_paused = true)]
async fn a_follower_inherits_the_options_that_it_does_not_set() {
    let own = LagOptions::new().silence(secs(100)).critical(secs(99));
    let monitor = unstarted_with(limits(2, 20).for_follower("a", own));
    let [a, b] = ["a", "b"].map(|name| status(&monitor.register_follower(name).unwrap(), 0));
    assert_eq!((a.warning, a.critical), (secs(2), secs(99)));
    assert_eq!((b.warning, b.critical), (secs(2), secs(20)));
    let [a, b] = ["a", "b"].map(|name| conditions(&status(&monitor.follower(name).unwrap(), 99)));
    assert_eq!((a, b), (vec![], vec!["no_data"]));
}

#[tokio::test(start_paused = true)]
async fn a_delayed_follower_raises_no_alarm_within_its_limits() {
    let own = limits(70, 90);
    let monitor = unstarted_with(LagOptions::new().for_follower("delayed", own));
    let delayed = monitor.register_follower("delayed").unwrap();
    for second in 0..=200 {
        push(&delayed, second, second, second.saturating_sub(60));
    }
    assert_eq!(alert_log(&monitor), [""; 0]);
    for second in 201..=290 {
        push(&delayed, second, second, 140);
    }
    assert_eq!(conditions(&status(&delayed, 290)), ["stalled"]);
    let other = monitor.register_follower("other").unwrap();
    assert_eq!(status(&other, 290).critical, secs(30));
}

#[tokio::test(start_paused = true)]
async fn the_backlog_has_levels_with_hysteresis() {
    use Level::{Critical, Normal, Warning};
    let monitor = unstarted_with(
        LagOptions::new()
            .warning_backlog(100)
            .critical_backlog(1_000),
    );
    let slot = monitor.register_follower("slot").unwrap();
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
#[tokio::test(start_paused = true)]
async fn a_configuration_is_validated() {
    let build = |json| -> Result<_, Box<dyn std::error::Error>> {
        let health = health_core::Health::new();
        Ok(health_lag::LagMonitor::with_options(
            &health,
            serde_json::from_str(json)?,
        )?)
    };
    build("{}").unwrap();
    build(r#"{"horizon": "0s", "retention": "1h", "followers": {"a": {"horizon": "2m"}}}"#)
        .unwrap();
    for (json, words) in [
        (r#"{"warn": "5s"}"#, "unknown field"),
        (r#"{"followers": {"a": {"delay": "5s"}}}"#, "unknown field"),
        (
            r#"{"followers": {"a": {"followers": {"b": {}}}}}"#,
            "only the monitor",
        ),
        (r#"{"warning": 5}"#, "with a unit"),
        (r#"{"warning": "1m"}"#, "not below"),
    ] {
        let error = build(json).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}

#[cfg(feature = "deserialize")]
#[tokio::test(start_paused = true)]
async fn a_configuration_overrides_only_its_keys() {
    let json = r#"{"warning": "2s", "followers": {"16/main": {"critical": "99s"}}}"#;
    let configured: LagOptions = serde_json::from_str(json).unwrap();
    let in_code = limits(3, 20).for_follower("16_main", LagOptions::new().warning(secs(70)));
    let monitor = unstarted_with(configured.or(in_code));
    let other = status(&monitor.register_follower("other").unwrap(), 0);
    assert_eq!((other.warning, other.critical), (secs(2), secs(20)));
    let status = status(&monitor.register_follower("16_main").unwrap(), 0);
    assert_eq!((status.warning, status.critical), (secs(70), secs(99)));
}

#[cfg(feature = "deserialize")]
#[tokio::test(start_paused = true)]
async fn a_configuration_overrides_the_options_of_a_poller() {
    use health_core::Health;
    use health_lag::{Expected, LagMonitor, LagSource, Readings, SourceError};

    struct NoFollowers;

    #[health_lag::async_trait]
    impl LagSource for NoFollowers {
        fn expected(&self) -> Expected {
            Expected::AtLeast(0)
        }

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
    assert_eq!(polling.state().missing, 1);
}
