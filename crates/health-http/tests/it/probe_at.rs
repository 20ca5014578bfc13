//! A probe at the path that a fleet already uses.
#![allow(
    clippy::unwrap_used,
    reason = "tests: a helper that panics fails the test that called it"
)]

use std::panic::catch_unwind;

use actix_web::test::{TestRequest, call_service, init_service};
use actix_web::{App, HttpResponse, web};
use axum::Router;
use axum::http::{Request, StatusCode};
use health_core::integration::shutdown::startup_gate;
use health_core::integration::util::panic_text;
use health_core::{Health, Probe, ReporterSpec};
use health_http::actix::HealthMiddleware;
use health_http::axum::RouterExt;
use health_http::{HealthServer, HealthService, HealthServiceBuilder, Token};
use health_testkit::log::Log;

use crate::client::get;
use crate::frameworks::{FALLBACK, actix_status, axum_app, axum_status, unhealthy_node};

fn endpoints(health: &Health) -> HealthServiceBuilder {
    HealthService::builder(health)
        .probe_at("/ping", Probe::Ready)
        .probe_at("-/alive", Probe::Live)
}

/// Asserts the status codes in axum, in a nested router and in actix-web.
#[expect(clippy::future_not_send, reason = "actix-web's services are not Send")]
async fn assert_statuses(endpoints: HealthServiceBuilder, cases: &[(&str, u16)]) {
    let endpoints = endpoints.build();
    let app = axum_app().with_health(endpoints.clone());
    let nested = Router::new().nest("/api", app.clone());
    for &(path, expected) in cases {
        assert_eq!(axum_status(&app, path).await, expected, "{path}");
        assert_eq!(actix_status(&endpoints, path).await, expected, "{path}");
        let path = format!("/api{path}");
        assert_eq!(axum_status(&nested, &path).await, expected, "{path}");
    }
}

#[tokio::test]
async fn each_path_follows_its_probe() {
    let (health, db) = unhealthy_node();
    let unready = [("/ping", 503), ("/-/alive", 200), ("/readyz", 503)];
    assert_statuses(endpoints(&health), &unready).await;
    db.set_healthy();
    let ready = [("/ping", 200), ("/ping/", FALLBACK), ("/readyz", 200)];
    assert_statuses(endpoints(&health), &ready).await;
    health.begin_shutdown();
    assert_statuses(endpoints(&health), &unready).await;
}

#[tokio::test]
async fn a_prefix_moves_only_the_built_in_paths() {
    let (health, _db) = unhealthy_node();
    let cases = [
        ("/ping", 503),
        ("/ops/ping", FALLBACK),
        ("/ops/readyz", 503),
    ];
    assert_statuses(endpoints(&health).prefix("/ops"), &cases).await;
}

#[tokio::test]
async fn it_overrides_a_built_in_path() {
    let health = Health::new();
    let spec = ReporterSpec::new("memory").critical().probes(Probe::Health);
    let memory = health.register_reporter(spec).unwrap();
    health.start().unwrap();
    memory.set_unhealthy("nearly full");
    assert_statuses(endpoints(&health), &[("/health", 503)]).await;
    let overridden = endpoints(&health).probe_at("/health", Probe::Ready);
    assert_statuses(overridden, &[("/health", 200)]).await;
}

#[tokio::test]
async fn it_responds_during_a_startup_task() {
    let (health, _db) = unhealthy_node();
    startup_gate(&health).add_task();
    assert_statuses(endpoints(&health), &[("/-/alive", 200), ("/about", 503)]).await;
}

#[tokio::test]
async fn a_token_protects_the_report_but_not_a_probe() {
    let (health, _db) = unhealthy_node();
    let endpoints = endpoints(&health)
        .probe_at("/status", Probe::Health)
        .require_token(Token::new("secret-of-the-test").unwrap());
    let cases = [("/ping", 503), ("/ping?exclude=db", 401), ("/status", 401)];
    assert_statuses(endpoints, &cases).await;
}

#[tokio::test]
async fn the_route_of_the_application_wins_with_a_warning() {
    let (health, _db) = unhealthy_node();
    let log = Log::up_to(tracing::Level::WARN);
    let _capture = log.capture();

    let app = Router::new().route("/ping", axum::routing::get(StatusCode::CREATED));
    let app = app.with_health(endpoints(&health));
    assert_eq!(axum_status(&app, "/ping").await, 201);

    let app = App::new().route("/ping", web::get().to(HttpResponse::Created));
    let app = init_service(app.wrap(HealthMiddleware::new(endpoints(&health)))).await;
    let response = call_service(&app, TestRequest::with_uri("/ping").to_request()).await;
    assert_eq!(response.status(), 201);

    assert_eq!(log.lines_with("hides a health endpoint").len(), 2);
    assert!(log.lines_with("prefix").is_empty(), "it would not help");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_health_server_and_respond_serve_it_under_the_label_of_the_probe() {
    let (health, _db) = unhealthy_node();
    let request = Request::head("/ping").body(()).unwrap();
    assert_eq!(endpoints(&health).build().respond(&request).status(), 503);

    let server =
        HealthServer::builder(&health).service(|service| service.probe_at("/ping", Probe::Ready));
    let server = server.bind("127.0.0.1:0").unwrap().serve().unwrap();
    let address = server.local_addr().tcp().unwrap();
    assert_eq!(get(address, "/ping").status, 503);
    let counted = r#"health_http_requests_total{code="503",route="ready"} 2"#;
    assert!(get(address, "/metrics").body.contains(counted));
    server.close().await;
}

#[test]
fn a_path_that_is_not_literal_panics() {
    for path in [
        "", "/{page}", "/:page", "/*", "/ping?a", "/a b", "/%70", "/é",
    ] {
        let add = || endpoints(&Health::new()).probe_at(path, Probe::Ready);
        let message = panic_text(&*catch_unwind(add).unwrap_err());
        assert!(message.contains(path), "{message}");
    }
    let _ = endpoints(&Health::new()).probe_at("/V1/_a-b.c~", Probe::Ready);
}
