//! The answers of the service: codes, headers, bodies, without a socket.
#![allow(
    clippy::indexing_slicing,
    clippy::unwrap_used,
    clippy::panic,
    clippy::disallowed_methods,
    reason = "tests: a helper that panics fails the test that called it"
)]

use std::time::Duration;

use health_core::extension::{Extension, Field, Metric, Row, Section};
use health_core::{CheckExt, Health, Registration, ReporterSpec, blocking_fn, check_fn};
use health_http::HealthService;
use health_testkit::harness::until;
use health_testkit::log::Log;
use http_body_util::BodyExt;
use hyper::Request;
use serde_json::{Value, json};

mod disclosure;
mod events;
mod format_golden;
mod formats;
mod maintenance;
mod mapping;
#[cfg(feature = "prometheus")]
mod metrics;
#[cfg(feature = "ui")]
mod page;
mod reason;
mod schema;
mod sizes;
mod wire;

struct Reply {
    status: u16,
    headers: hyper::HeaderMap,
    text: String,
}

impl Reply {
    fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|e| panic!("{e}: {}", self.text))
    }
}

async fn send(service: &HealthService, request: Request<()>) -> Reply {
    let response = service.respond(&request);
    let (parts, body) = response.into_parts();
    let bytes = body.collect().await.unwrap().to_bytes();
    Reply {
        status: parts.status.as_u16(),
        headers: parts.headers,
        text: String::from_utf8(bytes.to_vec()).unwrap(),
    }
}

async fn get(service: &HealthService, path: &str) -> Reply {
    send(
        service,
        Request::get(path).header("host", "node").body(()).unwrap(),
    )
    .await
}

struct Standby;

impl Extension for Standby {
    fn json(&self) -> Option<Value> {
        Some(json!({ "lag": 12.3 }))
    }

    fn metrics(&self) -> Vec<Metric> {
        let names = [
            "standby_lag",
            "standby_lag",
            "not valid",
            "health_node_score",
        ];
        names.map(|name| Metric::gauge(name, "").value(12.3)).into()
    }

    fn sections(&self) -> Vec<Section> {
        let row = Row::new("standby-1").field("lag", Field::Seconds(12.3));
        vec![Section::new("Replication lag", [row])]
    }
}

fn node() -> (Health, HealthService) {
    let health = Health::builder().node_id("node-1").version("1.4.2").build();
    (
        health.clone(),
        HealthService::builder(&health).details().build(),
    )
}

#[tokio::test(start_paused = true)]
async fn codes_follow_the_lifecycle_of_a_node() {
    let (health, service) = node();
    let db = health
        .register_reporter(ReporterSpec::new("db").critical())
        .unwrap();
    let cache = health
        .register_reporter(ReporterSpec::new("cache"))
        .unwrap();

    let codes = async || {
        let mut codes = Vec::new();
        for path in ["/health", "/ready", "/live", "/startup"] {
            codes.push(get(&service, path).await.status);
        }
        codes
    };
    assert_eq!(codes().await, [503, 503, 200, 503], "not started");

    health.start().unwrap();
    assert_eq!(codes().await, [503, 503, 200, 503], "db has said nothing");

    db.set_healthy();
    assert_eq!(codes().await, [200, 200, 200, 200], "running");

    cache.set_unhealthy("gone");
    assert_eq!(codes().await, [200, 200, 200, 200], "degraded");
    assert_eq!(get(&service, "/health").await.json()["status"], "degraded");

    db.set_unhealthy("gone");
    assert_eq!(codes().await, [503, 503, 200, 200], "unhealthy");

    db.set_healthy();
    health_core::integration::shutdown::begin_shutdown_deferring_logs(
        &health,
        Duration::from_secs(25),
    )
    .write();
    assert_eq!(codes().await, [503, 503, 200, 200], "stopping, draining");
    assert_eq!(get(&service, "/live").await.json()["status"], "stopping");

    tokio::time::advance(Duration::from_secs(26)).await;
    assert_eq!(
        codes().await,
        [503, 503, 503, 200],
        "the shutdown has overrun"
    );

    health.stop().await;
    assert_eq!(get(&service, "/health").await.json()["status"], "stopping");
}

#[tokio::test(start_paused = true)]
async fn a_disabled_check_is_shown_and_counts_for_nothing() {
    let (health, service) = node();
    health
        .register(check_fn("db", |_| async { false }).critical())
        .unwrap();

    health.start().unwrap();
    health.run_now("db").await.unwrap();
    assert_eq!(get(&service, "/ready").await.status, 503);

    health.disable("db").unwrap();
    assert_eq!(get(&service, "/ready").await.status, 200);
    let report = get(&service, "/health").await.json();
    assert_eq!(report["checks"]["db"]["cause"], "disabled");
}

#[tokio::test]
async fn liveness_can_be_made_to_fail_while_stopping() {
    let health = Health::new();
    let service = HealthService::builder(&health)
        .details()
        .live_fails_while_stopping()
        .build();

    health.start().unwrap();
    assert_eq!(get(&service, "/live").await.status, 200);

    health.begin_shutdown();
    assert_eq!(get(&service, "/live").await.status, 503);
}

#[tokio::test]
async fn it_is_a_tower_service_and_a_hyper_service() {
    fn tower<S: tower_service::Service<Request<()>, Error = std::convert::Infallible>>(_: &S) {}
    fn hyper<S: hyper::service::Service<Request<()>, Error = std::convert::Infallible>>(_: &S) {}
    let (health, service) = node();
    tower(&service);
    hyper(&service);
    let blocking: Registration = blocking_fn("fs", |_| true);
    health.register(blocking).unwrap();
}

#[tokio::test]
async fn the_json_of_an_extension_is_a_detail() {
    let (health, service) = node();
    let path = "/health/extensions/standby";
    assert_eq!(get(&service, path).await.status, 404);

    health.attach("standby", Standby).unwrap();
    assert_eq!(get(&service, path).await.json()["lag"], 12.3);

    let public = HealthService::builder(&health).status_only().build();
    assert_eq!(get(&public, path).await.status, 404);
}

#[tokio::test]
async fn probing_a_node_that_was_not_started_warns_once_without_waiting_for_the_log() {
    for path in ["/health", "/ready", "/live"] {
        let log = Log::default();
        let _capture = log.capture_dispatcher();
        let (_health, service) = node();

        get(&service, path).await;
        get(&service, path).await;
        let warnings = || log.lines_with("Health::start");
        until("the warning", || !warnings().is_empty());
        assert_eq!(warnings().len(), 1, "{path}");
        // The subscriber pads the name to that of the longest thread that has logged so far.
        let line = warnings().concat();
        let level_and_thread: Vec<_> = line.split_whitespace().skip(1).take(2).collect();
        assert_eq!(level_and_thread, ["WARN", "health-log"], "{line}");
    }
}

fn format_names() -> impl Iterator<Item = &'static str> {
    health_http::Format::ALL
        .iter()
        .map(|format| format.as_str())
}
