//! Maintenance fails readiness and nothing else.

use std::time::Duration;

use health_core::integration::cluster::keep_ready;
use health_core::integration::endpoints::passes_without;
use health_core::model::{KeptReady, ReadinessOverride};
use health_core::{Health, NodeStatus, Probe, ReporterSpec};
use tokio::time::sleep;

use crate::support::names;

#[tokio::test(start_paused = true)]
async fn neither_a_budget_nor_an_exclusion_overrides_maintenance() {
    let health = Health::new();
    let db = health
        .register_reporter(ReporterSpec::new("db").critical())
        .unwrap();
    health.start().unwrap();
    db.set_unhealthy("down");
    keep_ready(&health, "db", Some(KeptReady::Isolated));
    let reason = || health.report().readiness_override.clone().unwrap();

    health.begin_maintenance("moving to postgres://app:hunter2@db");
    for probe in Probe::ALL {
        let passes = matches!(probe, Probe::Live | Probe::Startup);
        assert_eq!(health.verdict(*probe).passing, passes, "{probe}");
    }
    assert_eq!(
        reason(),
        ReadinessOverride::Maintenance("moving to postgres://***@db".into())
    );
    assert!(health.report().message.starts_with("in maintenance: "));
    assert!(!passes_without(&health, Probe::Ready, &names(&["db"])));

    health.end_maintenance();
    assert!(health.verdict(Probe::Ready).passing);
    assert_eq!(reason(), ReadinessOverride::KeptReady(KeptReady::Isolated));

    health.begin_maintenance("again");
    health.begin_shutdown();
    health.end_maintenance();
    assert_eq!(health.verdict(Probe::Ready).status, NodeStatus::Stopping);
}

#[tokio::test(start_paused = true)]
async fn the_file_and_the_call_are_independent() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "new disk\n").unwrap();
    let health = Health::builder().maintenance_file(file.path()).build();
    health.start().unwrap();
    let message = || health.verdict(Probe::Ready).message.to_string();
    health.end_maintenance();
    assert_eq!(message(), "in maintenance: new disk");

    health.begin_maintenance("reindexing");
    drop(file);
    sleep(Duration::from_secs(2)).await;
    assert_eq!(message(), "in maintenance: reindexing");
    health.end_maintenance();
    assert!(health.verdict(Probe::Ready).passing);
}

#[tokio::test]
async fn the_reason_in_the_file_is_not_garbled_by_its_encoding() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let [utf8, utf16, _] = health_testkit::input::marked("new disk\r\n");
    for (content, expected) in [(utf8, "maintenance: new disk"), (utf16, "is not UTF-8")] {
        std::fs::write(&file, content).unwrap();
        let health = Health::builder().maintenance_file(file.path()).build();
        health.start().unwrap();
        let message = health.verdict(Probe::Ready).message.to_string();
        assert!(message.ends_with(expected), "{message}");
    }
}
