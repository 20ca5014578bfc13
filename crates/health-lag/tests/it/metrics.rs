//! The metrics as Prometheus reads them.

use std::time::Duration;

use health_core::Health;
use health_core::integration::extensions::{extension_metrics, extension_state};
use health_lag::{LagMonitor, Sample};

use crate::started;

/// A line for each series, with its labels sorted.
pub(crate) fn scrape(health: &Health) -> String {
    let mut lines = Vec::new();
    for metric in extension_metrics(health) {
        for mut sample in metric.samples {
            sample.labels.sort();
            let labels: Vec<_> = sample
                .labels
                .iter()
                .map(|(name, value)| format!("{name}={value:?}"))
                .collect();
            lines.push(format!(
                "{}{{{}}} {}",
                metric.name,
                labels.join(","),
                sample.value
            ));
        }
    }
    lines.join("\n").replace("{}", "")
}

#[tokio::test(start_paused = true)]
async fn each_follower_has_its_metrics() {
    let health = Health::new();
    let monitor = LagMonitor::new(&health).unwrap();
    for (name, lag) in [("a", 1.5), ("b", 40.0), ("c", 2.0)] {
        let follower = monitor.register_follower(name).unwrap();
        follower.push_lag(Duration::from_secs_f64(lag), 7).unwrap();
    }
    monitor.register_follower("aa").unwrap();
    let text = scrape(&health);
    for line in [
        "health_lag_seconds{follower=\"a\"} 1.5",
        "health_lag_behind{follower=\"a\"} 7",
        "health_lag_level{follower=\"a\"} 0",
        "health_lag_condition{condition=\"no_data\",follower=\"a\"} 0",
        "health_lag_breach_predicted{follower=\"a\"} 0",
        "health_lag_forecast_seconds{bound=\"likely\",follower=\"a\"} 1.5",
        "health_lag_followers{level=\"normal\"} 2",
        "health_lag_followers{level=\"critical\"} 1",
        "health_lag_followers{level=\"unknown\"} 1",
        "health_lag_followers_not_shown 0",
        "health_lag_max_seconds 40",
        "health_lag_samples_total 3",
        "health_lag_alerts_total{event=\"firing\",kind=\"lag\"} 1",
        "health_lag_alerts_total{event=\"resolved\",kind=\"lag\"} 0",
        "health_lag_alerts_dropped_total 0",
    ] {
        assert!(text.lines().any(|found| found == line), "{line}: {text}");
    }
    assert!(
        !text.contains("health_lag_seconds{follower=\"aa\"}"),
        "its lag is not known"
    );

    assert!(
        !text.contains("health_lag_breach_in_seconds{follower=\"a\"}"),
        "no breach is in sight"
    );

    assert_eq!(extension_state(&health).lag, Some(Duration::from_secs(40)));

    monitor.follower("b").unwrap().unregister();
    tokio::time::advance(Duration::from_secs(40)).await;
    monitor
        .follower("a")
        .unwrap()
        .push(Sample::new(1, 1))
        .unwrap();
    let text = scrape(&health);
    assert!(!text.contains("follower=\"b\""), "{text}");
    assert!(text.contains("health_lag_seconds{follower=\"a\"} 0"));
    assert!(text.contains("health_lag_samples_total 4"));
}

#[tokio::test(start_paused = true)]
async fn the_forecast_is_exported() {
    let (health, monitor) = started();
    let follower = monitor.register_follower("a").unwrap();
    let figure = |text: &str, name: &str| -> Option<f64> {
        let mut lines = text.lines();
        lines.find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
    };
    // The lag grows by half a second per second.
    let grow = async |seconds: u32| {
        for _ in 0..seconds {
            tokio::time::advance(Duration::from_secs(1)).await;
            let lag = monitor
                .follower("a")
                .unwrap()
                .status()
                .unwrap()
                .lag_duration();
            let lag = lag.map_or(0.0, |lag| lag.as_secs_f64()) + 0.5;
            follower.push_lag(Duration::from_secs_f64(lag), 1).unwrap();
        }
        scrape(&health)
    };
    let text = grow(30).await;
    let left = figure(&text, "health_lag_breach_in_seconds{follower=\"a\"}").unwrap();
    assert!((left - 30.0).abs() < 5.0, "{left}: {text}");
    let bound = |text: &str, bound: &str| {
        let name = format!("health_lag_forecast_seconds{{bound=\"{bound}\",follower=\"a\"}}");
        figure(text, &name).unwrap()
    };
    let likely = bound(&text, "likely");
    assert!((likely - 45.0).abs() < 5.0, "{likely}: {text}");
    assert!(bound(&text, "lower") <= likely && likely <= bound(&text, "upper"));
    assert!(text.contains("health_lag_breach_predicted{follower=\"a\"} 1"));
    let text = grow(40).await;
    assert!(text.contains("health_lag_breach_in_seconds{follower=\"a\"} 0"));

    tokio::time::advance(Duration::from_secs(60)).await;
    let text = scrape(&health);
    assert!(text.contains("condition=\"no_data\",follower=\"a\"} 1"));
    assert!(text.contains("health_lag_breach_predicted{follower=\"a\"} 0"));
    assert!(!text.contains("health_lag_max_seconds"), "{text}");
    for family in ["breach_in_seconds", "forecast_seconds", "seconds"] {
        let name = format!("health_lag_{family}{{");
        assert!(!text.contains(&name), "no forecast without data: {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_least_healthy_followers_have_series() {
    let (health, monitor) = started();
    for number in 0..=1_000 {
        let follower = monitor.register_follower(&format!("{number:04}")).unwrap();
        let lag = if number == 1_000 { 40.0 } else { 1.0 };
        follower.push_lag(Duration::from_secs_f64(lag), 1).unwrap();
    }
    let text = scrape(&health);
    assert!(text.contains("follower=\"1000\"") && !text.contains("follower=\"0999\""));
}
