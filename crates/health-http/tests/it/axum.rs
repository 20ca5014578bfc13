//! Health in axum applications: where it is mounted, what it leaves alone, and how it ends.
#![allow(
    clippy::disallowed_methods,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "tests: a helper that panics fails the test that called it"
)]

use ::axum::Router;
use ::axum::body::Body;
use ::axum::extract::State;
use ::axum::http::{Request, StatusCode};
use ::axum::routing::{get, post};
use health_core::{CheckExt, Health};
use health_http::axum::{nested, router};
use health_http::{Format, HealthService};
use http_body_util::BodyExt;
use tower::ServiceExt;

mod drain;

/// A running node with one check.
async fn node() -> Health {
    let health = Health::new();
    health
        .register(health_core::check_fn("db", |_| async { true }).critical())
        .unwrap();
    health.start().unwrap();
    health.run_now("db").await.unwrap();
    health
}

async fn send(app: &Router, request: Request<Body>) -> (u16, String) {
    let response = app.clone().oneshot(request).await.unwrap();
    let status = response.status().as_u16();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

/// Sends a request without a `Host`, as tests with `oneshot` do.
async fn fetch(app: &Router, path: &str) -> (u16, String) {
    send(app, Request::get(path).body(Body::empty()).unwrap()).await
}

/// What the response begins with.
const STATUS: &str = r#"{"status":"healthy"}"#;
const REPORT: &str = r#"{"status":"healthy","#;
const READY: &str = r#"{"ready":true"#;
const LIVE: &str = r#"{"live":true"#;
const CHECK: &str = r#"{"name":"db""#;
const PAGE: &str = "<!doctype html>";
const METRICS: &str = "# HELP health_";
/// An error of the health service.
const ERROR: &str = r#"{"error":"#;
/// The fallback of the application.
const ABSENT: &str = "nothing here";

/// Paths, and what their answers begin with.
type Paths = &'static [(&'static str, &'static str)];

const MERGED_ROUTER: Paths = &[
    ("/health", STATUS),
    ("/health/ready", READY),
    ("/health/live", LIVE),
    ("/ready", READY),
    ("/readyz", READY),
    ("/live", LIVE),
    ("/livez", LIVE),
    ("/healthz", LIVE),
    ("/startup", r#"{"started":true"#),
    ("/startupz", r#"{"started":true"#),
    ("/", ABSENT),
    ("/metrics", ABSENT),
    ("/health/checks", ABSENT),
    ("/health/checks/db", ABSENT),
    ("/health/ui", ABSENT),
    ("/health/", ABSENT),
    ("/health/missing", ABSENT),
    ("/actuator/health", r#"{"status":"UP"}"#),
];
const NESTED_AT_THE_PREFIX: Paths = &[
    ("/a/health", STATUS),
    ("/a/health/ready", READY),
    ("/a/health/live", LIVE),
    ("/a/health/health", STATUS),
    ("/a/health/checks", ABSENT),
    ("/health", ABSENT),
];
const MERGED_SERVICE: Paths = &[
    ("/health", REPORT),
    ("/readyz", READY),
    ("/health/checks/db", CHECK),
    ("/health/summary", "{"),
    ("/health/history/db", "{"),
    ("/health/ui", PAGE),
    ("/health/ui/state", "{"),
    ("/metrics", METRICS),
    ("/actuator/health", r#"{"status":"UP""#),
    ("/actuator/health/db", r#"{"status":"UP""#),
    ("/", ABSENT),
    ("/health/missing", ABSENT),
];
const NESTED_SERVICE: Paths = &[
    ("/any/prefix", REPORT),
    ("/any/prefix/", REPORT),
    ("/any/prefix/ready", READY),
    ("/any/prefix/healthz", LIVE),
    ("/any/prefix/checks/db", CHECK),
    ("/any/prefix/ui", PAGE),
    ("/any/prefix/ui/state", "{"),
    ("/any/prefix/metrics", METRICS),
    ("/any/prefix/health/ready", READY),
    ("/any/prefix/missing", ERROR),
    ("/any", ABSENT),
];
const NESTED_STATUS: Paths = &[
    ("/health", STATUS),
    ("/health/ready", READY),
    ("/health/checks", ERROR),
    ("/health/ui", ERROR),
];
const ROUTED_SERVICE: Paths = &[
    ("/status", REPORT),
    ("/a/status", REPORT),
    ("/api/live", LIVE),
    ("/api/health/ready", READY),
    ("/status/ready", ABSENT),
    ("/b/status", ERROR),
];
#[tokio::test]
async fn each_way_of_mounting_serves_the_paths_that_it_promises() {
    let health = node().await;
    let everything = || HealthService::new(&health);
    let mountings: [(Router, Paths); 6] = [
        (Router::new().merge(router(&health)), MERGED_ROUTER),
        (
            Router::new().nest("/a/health", nested(&health)),
            NESTED_AT_THE_PREFIX,
        ),
        (Router::new().merge(everything()), MERGED_SERVICE),
        (
            Router::new().nest_service("/any/prefix", everything()),
            NESTED_SERVICE,
        ),
        (
            Router::new().nest_service("/health", router(&health)),
            NESTED_STATUS,
        ),
        (
            Router::new()
                .route_service("/status", everything())
                .route_service("/api/live", everything())
                .route_service("/api/health/ready", everything())
                .nest("/a", Router::new().route_service("/status", everything()))
                .route_service("/b/{any}", everything()),
            ROUTED_SERVICE,
        ),
    ];
    for (app, paths) in mountings {
        let app = app.fallback(async || (StatusCode::NOT_FOUND, ABSENT));
        for (path, expected) in paths {
            let (status, body) = fetch(&app, path).await;
            let exists = *expected != ABSENT && *expected != ERROR;
            assert!(body.starts_with(expected), "{path}: {status} {body}");
            assert_eq!(status, if exists { 200 } else { 404 }, "{path}");
        }
    }
}

#[tokio::test]
async fn the_page_finds_its_data_under_any_prefix() {
    let health = node().await;
    let service = HealthService::new(&health);
    let app = Router::new()
        .nest_service("/any/prefix", service.clone())
        .nest("/a", service.clone().into())
        .merge(service);
    for folder in ["/health", "/any/prefix", "/any/prefix/health", "/a/health"] {
        let (_, page) = fetch(&app, &format!("{folder}/ui")).await;
        for (link, path) in [
            (r#"STATE = "ui/state""#, "ui/state"),
            (r#"EVENTS = "events""#, "events"),
            (r#"href="checks""#, "checks"),
        ] {
            assert!(page.contains(link), "{link}");
            let request = Request::get(format!("{folder}/{path}"));
            let request = request.body(Body::empty()).unwrap();
            // The stream of events has no end.
            let response = app.clone().oneshot(request).await.unwrap();
            assert_eq!(response.status(), 200, "{folder}/{path}");
        }
        assert!(!page.contains(r#"href="/"#) && !page.contains(r#"fetch("/"#));
    }
}

#[tokio::test]
async fn an_application_keeps_its_own_paths_state_and_fallback() {
    let health = node().await;
    let own = || {
        Router::new()
            .route("/", get(async |State(name): State<&'static str>| name))
            .route("/metrics", get(async || "own metrics"))
            .route("/health", post(async || "own post"))
            .fallback(async || "own fallback")
    };
    let everything = HealthService::builder(&health).without_metrics().build();
    for app in [
        own().merge(router(&health)),
        Router::from(router(&health)).merge(own()),
        own().merge(everything),
        own().nest("/x", nested(&health)),
    ] {
        let app = app.with_state("own state");
        for (path, expected) in [
            ("/", "own state"),
            ("/metrics", "own metrics"),
            ("/nowhere", "own fallback"),
            ("/health/nowhere", "own fallback"),
            ("/x/nowhere", "own fallback"),
        ] {
            assert_eq!(fetch(&app, path).await.1, expected, "{path}");
        }
        let request = Request::post("/health").body(Body::empty()).unwrap();
        assert_eq!(send(&app, request).await.1, "own post");
    }
}

#[tokio::test]
async fn an_existing_poller_gets_the_format_that_it_expects() {
    let health = node().await;
    let service = HealthService::builder(&health)
        .status_only()
        .default_format(Format::Actuator)
        .build();
    let app = Router::new().merge(service);
    for (path, accept, expected) in [
        ("/health", "*/*", r#"{"status":"UP"}"#),
        ("/health", "application/json", r#"{"status":"UP"}"#),
        ("/ready", "*/*", r#"{"status":"UP"}"#),
        ("/health", "application/health+json", r#"{"status":"pass"}"#),
        ("/health?format=native", "*/*", STATUS),
        ("/health?format=ietf", "*/*", r#"{"status":"pass"}"#),
    ] {
        let request = Request::get(path).header("accept", accept);
        let (status, body) = send(&app, request.body(Body::empty()).unwrap()).await;
        assert_eq!((status, body.as_str()), (200, expected), "{path} {accept}");
    }
}
