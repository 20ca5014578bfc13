//! What a monitor adds to its node without further calls.

use std::time::Duration;

use async_trait::async_trait;
use health_core::integration::extensions::{extension_metrics, extension_sections};
use health_core::{CheckExt, CheckStatus, Health};
use health_lag::{
    Expected, FollowerReading, LagError, LagMonitor, LagOptions, LagSource, Readings, Sample,
    SourceError,
};
use health_testkit::log::Log;
use tokio::time::sleep;

use crate::metrics::scrape;
use crate::{secs, started};

/// Returns the same result after a second.
struct FixedSource(Result<Readings, SourceError>);

#[async_trait]
impl LagSource for FixedSource {
    fn expected(&self) -> Expected {
        Expected::AtLeast(0)
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        sleep(secs(1)).await;
        self.0.clone()
    }
}

fn one(name: &str, sample: Result<Sample, SourceError>) -> FixedSource {
    FixedSource(Ok(
        Readings::new().follower(FollowerReading::new(name, sample))
    ))
}

#[tokio::test(start_paused = true)]
async fn all_texts_pass_the_redaction_of_the_node() {
    let log = Log::default();
    let _capture = log.capture();
    let health = Health::builder().secret_key("ssn").build();
    let monitor = LagMonitor::new(&health).unwrap();
    let error = SourceError::new("refused ssn=hunter2").with_error("for ssn=hunter2");
    let sources = [
        FixedSource(Err(error.clone())),
        one("ssn=hunter2", Err(error)),
    ];
    let pollings =
        sources.map(|source| monitor.poll("pg://app:hunter2@db", source).start().unwrap());
    health.start().unwrap();
    sleep(secs(60)).await;
    for text in [
        log.text(),
        scrape(&health),
        format!("{:?}", health.check_state("lag")),
        format!("{:?}", extension_sections(&health)),
        format!("{:?}", monitor.alerts()),
        format!("{:?}", pollings.map(|polling| polling.state())),
        monitor
            .register_follower("ssn=hunter2")
            .unwrap_err()
            .to_string(),
    ] {
        assert!(text.contains("ssn") && !text.contains("hunter2"), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_output_is_bounded_with_10_000_failing_followers() {
    let log = Log::default();
    let _capture = log.capture();
    let (health, monitor) = started();
    for number in 0..10_000 {
        let follower = monitor
            .register_follower(number.to_string().as_str())
            .unwrap();
        follower.push_lag(Duration::from_secs(40), 1).unwrap();
    }
    sleep(secs(11)).await;
    assert_eq!(health.report().checks.len(), 1);
    assert_eq!(log.lines_with("40 s behind").len(), 20);
    assert_eq!(log.lines_with("9980 more replication alerts").len(), 1);
    let metrics = scrape(&health);
    assert_eq!(metrics.matches("health_lag_level{").count(), 1_000);
    assert!(metrics.contains("health_lag_followers_not_shown 9000"));
    assert_eq!(extension_sections(&health)["lag"][0].dropped, 10_000 - 256);
}

#[tokio::test(start_paused = true)]
async fn a_follower_whose_names_are_all_taken_degrades_the_check_until_one_is_free() {
    let log = Log::default();
    let _capture = log.capture();
    let (health, monitor) = started();
    let poll = |leader| {
        monitor
            .poll(leader, one("my standby", Ok(Sample::new(7, 7))))
            .start()
            .unwrap()
    };
    let status = async || health.run_now("lag").await.unwrap().status();
    let first = poll("db1");
    assert_eq!(status().await, CheckStatus::Healthy, "waits for the poll");
    let numbered = monitor.register_follower("my_standby:2").unwrap();
    numbered.push(Sample::new(7, 7)).unwrap();
    poll("db2");
    assert_eq!(status().await, CheckStatus::Degraded);
    assert_eq!(log.lines_with("leader=db2").len(), 1);
    first.stop().await;
    sleep(secs(3)).await;
    assert_eq!(status().await, CheckStatus::Healthy);
    assert_eq!(
        monitor.follower("my_standby").unwrap().leader(),
        Some("db2")
    );
}

#[test]
fn a_refused_monitor_leaves_the_node_unchanged() {
    let health = Health::new();
    let invalid = LagOptions::new().warning(secs(0));
    let error = LagMonitor::with_options(&health, invalid).unwrap_err();
    assert_eq!(
        format!("{error:?}"),
        error.to_string(),
        "`main` prints `Debug`"
    );
    LagMonitor::with_check(&health, LagOptions::default(), |check| check.tag("")).unwrap_err();
    LagMonitor::new(&health).unwrap();
    assert_eq!(LagMonitor::new(&health).unwrap_err(), LagError::Duplicate);
    assert_ne!(extension_metrics(&health), []);
}
