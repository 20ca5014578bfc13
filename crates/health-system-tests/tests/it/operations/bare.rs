//! A node without checks, followers or a shutdown causes no alert and no empty panel.

use health_core::Health;
use health_http::HealthServer;
use serde_json::Value;
use tokio::runtime::Runtime;

use super::alerts;
use super::dashboard::{filled, panels};
use super::prometheus::Prometheus;
use crate::process::Directory;

#[test]
fn an_empty_node_is_healthy() {
    let runtime = Runtime::new().unwrap();
    let _context = runtime.enter();
    let health = Health::builder().node_id("bare").build();
    health.start().unwrap();
    let server = HealthServer::builder(&health).bind("127.0.0.1:0").unwrap();
    let server = server.serve().unwrap();
    let directory = Directory::new("bare");
    let mut prometheus = Prometheus::at(&server.local_addr().to_string(), &directory);

    // After every rule has been evaluated on a scrape.
    prometheus.wait("its figures", |server| {
        server
            .query(r#"health_probe_passing{probe="ready"} == 1"#)
            .is_some()
    });
    for rule in alerts::rules() {
        let name = alerts::name(&rule);
        // There is no blackbox exporter.
        if name != "HealthProbeFailing" {
            prometheus.wait(name, |server| server.fires(name, None) == Some(false));
        }
        let expression = rule["expr"].as_str().unwrap();
        if !expression.contains("health-ready") {
            prometheus.wait(expression, |server| server.query(expression).is_none());
        }
    }

    for panel in panels() {
        let no_value = &panel["fieldConfig"]["defaults"]["noValue"];
        let is_number = ["stat", "gauge"].iter().any(|kind| panel["type"] == *kind);
        for expression in queries(&panel) {
            // The query is valid.
            prometheus.wait(&expression, |server| {
                let has_data = server.query(&expression).is_some();
                has_data || !is_number || no_value.is_string()
            });
        }
    }
}

fn queries(panel: &Value) -> Vec<String> {
    let targets = panel["targets"].as_array().into_iter().flatten();
    targets
        .map(|target| filled(target["expr"].as_str().unwrap()))
        .collect()
}
