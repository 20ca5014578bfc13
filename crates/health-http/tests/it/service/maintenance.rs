//! Maintenance fails readiness and `/health`.

use health_core::{Group, ReporterSpec};
use health_http::HealthService;
use serde_json::json;

use super::{format_names, get, node};

#[tokio::test]
async fn every_format_shows_it_and_status_only_hides_the_reason() {
    let (health, service) = node();
    let public = HealthService::builder(&health).status_only().build();
    health.start().unwrap();
    health.begin_maintenance("reindexing");
    for format in format_names() {
        let expected = match format {
            "kubernetes" => "[-]maintenance failed",
            _ => "in maintenance: reindexing",
        };
        for path in ["/ready", "/health"] {
            let reply = get(&service, &format!("{path}?format={format}")).await;
            assert!(reply.text.contains(expected), "{format}: {}", reply.text);
        }
        for (path, code) in [("/ready", 503), ("/health", 503), ("/live", 200)] {
            let reply = get(&public, &format!("{path}?format={format}")).await;
            assert_eq!(reply.status, code, "{path} {format}");
            assert!(!reply.text.contains("reindexing"), "{}", reply.text);
        }
    }
    assert_eq!(
        get(&service, "/readyz?exclude=maintenance").await.status,
        503
    );
    health.end_maintenance();
    assert_eq!(get(&service, "/ready").await.status, 200);
}

#[tokio::test(start_paused = true)]
async fn report_page_and_metrics_show_it() {
    let (health, service) = node();
    health.start().unwrap();
    health.begin_maintenance("reindexing");
    let expected = json!({ "kind": "maintenance", "message": "in maintenance: reindexing" });
    for path in ["/health", "/health/summary"] {
        assert_eq!(
            get(&service, path).await.json()["readiness_override"],
            expected
        );
    }
    if cfg!(feature = "ui") {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        let page = get(&service, "/health/ui/state").await.json();
        assert_eq!(page["readiness_override"], expected);
        assert_eq!(page["transitions"][0]["to"], "maintenance");
    }
    if cfg!(feature = "prometheus") {
        let scrape = get(&service, "/metrics").await.text;
        assert!(scrape.contains(r#"health_readiness_override{kind="maintenance"} 1"#));
        assert!(scrape.contains(r#"health_node_status{status="maintenance"} 1"#));
    }
}

#[tokio::test]
async fn a_group_named_readiness_does_not_hide_it() {
    let (health, service) = node();
    let db = health.register_reporter(ReporterSpec::new("db")).unwrap();
    db.set_healthy();
    health
        .register_group(Group::listed("readiness", ["db"]))
        .unwrap();
    health.start().unwrap();
    health.begin_maintenance("reindexing");
    let reply = get(&service, "/actuator/health/readiness").await;
    assert_eq!(reply.json()["status"], "OUT_OF_SERVICE");
}

#[tokio::test]
async fn a_group_named_readiness_does_not_hide_a_late_start() {
    let (health, service) = node();
    let db = health.register_reporter(ReporterSpec::new("db")).unwrap();
    db.set_healthy();
    health
        .register_group(Group::listed("readiness", ["db"]))
        .unwrap();
    health.start().unwrap();
    let _migration = health.register_reporter(ReporterSpec::new("migration").startup());
    let reply = get(&service, "/actuator/health/readiness").await;
    assert_eq!(reply.status, 503);
}

#[tokio::test]
async fn a_group_named_liveness_adds_to_the_probe_on_a_running_node() {
    let (health, service) = node();
    let is_live = async || get(&service, "/actuator/health/liveness").await.status == 200;
    let queue = health
        .register_reporter(ReporterSpec::new("queue").critical())
        .unwrap();
    let worker = health
        .register_reporter(ReporterSpec::new("worker").live())
        .unwrap();
    health
        .register_group(Group::listed("liveness", ["queue"]))
        .unwrap();
    health.start().unwrap();
    assert!(is_live().await, "starting");
    queue.set_healthy();
    worker.set_unhealthy("stuck");
    assert!(!is_live().await, "the probe fails");
    worker.set_healthy();
    assert!(is_live().await, "both pass");
    queue.set_unhealthy("full");
    assert!(!is_live().await, "the group fails");
    let _late = health.register_reporter(ReporterSpec::new("late").critical());
    assert!(!is_live().await, "a new check is no startup");
    health.begin_maintenance("reindexing");
    assert!(is_live().await, "in maintenance");
    health.end_maintenance();
    health.begin_shutdown();
    assert!(is_live().await, "stopping");
}
