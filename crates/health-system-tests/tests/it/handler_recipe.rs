//! Runs the axum code of `docs/recipes/health-handler.md`.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, SERVER};
use axum::http::{HeaderValue, Request, Response};
use axum::routing::get;
use health_core::{Health, Probe};
use health_http::{HealthService, axum::RouterExt};
use tower::ServiceExt;
use tower_http::cors::CorsLayer;
use tower_http::set_header::SetResponseHeaderLayer;

mod handler {
    include!(concat!(env!("OUT_DIR"), "/with_handler.rs"));
}

mod probes {
    include!(concat!(env!("OUT_DIR"), "/with_probes.rs"));
}

fn node() -> Health {
    let health = Health::new();
    health.start().unwrap();
    health
}

/// Sends a request as a page on another origin does.
async fn send(app: &Router, method: &str, path: &str) -> Response<Body> {
    let request = Request::builder().method(method).uri(path);
    let request = request.header("origin", "https://status.example");
    let response = app.clone().oneshot(request.body(Body::empty()).unwrap());
    response.await.unwrap()
}

/// The status code, or `None` if a browser hides the response from that page.
async fn visible_status(app: &Router, method: &str, path: &str) -> Option<u16> {
    let response = send(app, method, path).await;
    let is_allowed = response.headers().contains_key(ACCESS_CONTROL_ALLOW_ORIGIN);
    is_allowed.then_some(response.status().as_u16())
}

#[tokio::test]
async fn both_forms_keep_cors_and_follow_readiness() {
    for form in [handler::with_handler, probes::with_probes] {
        let health = node();
        let app = form(Router::new(), &health, CorsLayer::permissive());
        assert_eq!(visible_status(&app, "GET", "/healthcheck").await, Some(200));
        health.begin_shutdown();
        assert_eq!(visible_status(&app, "GET", "/healthcheck").await, Some(503));
        // This is why HAProxy must use `GET`.
        let preflight = visible_status(&app, "OPTIONS", "/healthcheck").await;
        assert_eq!(preflight, Some(200));
    }
}

#[tokio::test]
async fn a_kept_handler_keeps_its_body() {
    let app = handler::with_handler(Router::new(), &node(), CorsLayer::permissive());
    let body = send(&app, "GET", "/healthcheck").await.into_body();
    assert_eq!(to_bytes(body, 100).await.unwrap(), "all systems go");
}

#[tokio::test]
async fn the_preflight_of_a_handler_at_one_of_our_paths_needs_a_prefix() {
    for (prefix, preflight) in [("", None), ("/internal", Some(200))] {
        let app = Router::new().route("/health", get(async || "all systems go"));
        let endpoints = HealthService::builder(&node()).prefix(prefix);
        let app = app.layer(CorsLayer::permissive()).with_health(endpoints);
        assert_eq!(visible_status(&app, "OPTIONS", "/health").await, preflight);
    }
}

#[tokio::test]
async fn without_a_cors_layer_options_follows_readiness() {
    let health = node();
    let endpoints = HealthService::builder(&health).probe_at("/healthcheck", Probe::Ready);
    let app = Router::new().with_health(endpoints);
    assert_eq!(send(&app, "OPTIONS", "/healthcheck").await.status(), 200);
    health.begin_shutdown();
    assert_eq!(send(&app, "OPTIONS", "/healthcheck").await.status(), 503);
}

#[tokio::test]
async fn a_later_layer_adds_its_header_to_a_probe() {
    let header = SetResponseHeaderLayer::overriding(SERVER, HeaderValue::from_static("shop"));
    let app = Router::new().with_health(&node()).layer(header);
    assert_eq!(send(&app, "GET", "/readyz").await.headers()[SERVER], "shop");
}
