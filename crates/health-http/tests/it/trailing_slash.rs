//! The page and five probes are also served with a trailing slash. All others stay the
//! application's.
#![allow(
    clippy::unwrap_used,
    reason = "tests: a helper that panics fails the test that called it"
)]

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use health_core::integration::shutdown::startup_gate;
use health_http::axum::RouterExt;
use health_http::{DrainLayer, HealthServer, HealthService, Token};
use tower::ServiceExt;

use crate::client::get;
use crate::frameworks::{FALLBACK, actix_status, axum_app, axum_status, unhealthy_node};

/// The paths, and their status codes on a node that has started and is unhealthy.
const SERVED: [(&str, u16); 5] = [
    ("/health/", 503),
    ("/readyz/", 503),
    ("/healthz/", 200),
    ("/livez/", 200),
    ("/startupz/", 200),
];
const NOT_SERVED: [&str; 11] = [
    "/live/",
    "/ready/",
    "/startup/",
    "/metrics/",
    "/actuator/health/",
    "/health/live/",
    "/health/readyz/",
    "/health/health/",
    "/health/checks/",
    "/health//",
    "/readyz//",
];

/// Each path, with the `otherwise` status code for those that are not served.
fn cases(otherwise: u16) -> impl Iterator<Item = (&'static str, u16)> {
    let others = NOT_SERVED.map(|path| (path, otherwise));
    SERVED.into_iter().chain(others)
}

#[tokio::test]
async fn the_fallback_of_an_application_gets_only_the_other_paths() {
    let (health, _db) = unhealthy_node();
    for prefix in ["", "/ops"] {
        let endpoints = HealthService::builder(&health).details().prefix(prefix);
        let endpoints = endpoints.build();
        let app = axum_app().with_health(endpoints.clone());
        let nested = Router::new().nest("/api", app.clone());
        for (path, expected) in cases(FALLBACK) {
            let path = format!("{prefix}{path}");
            assert_eq!(axum_status(&app, &path).await, expected, "{path}");
            assert_eq!(actix_status(&endpoints, &path).await, expected, "{path}");
            let path = format!("/api{path}");
            assert_eq!(axum_status(&nested, &path).await, expected, "{path}");
        }
    }
}

#[cfg(feature = "ui")]
#[tokio::test]
async fn the_page_is_served_with_a_trailing_slash_if_it_is_served_without() {
    let (health, _db) = unhealthy_node();
    let details = HealthService::builder(&health).details().build();
    for (endpoints, expected) in [(details, 200), (HealthService::from(&health), FALLBACK)] {
        let app = axum_app().with_health(endpoints.clone());
        assert_eq!(axum_status(&app, "/health/ui/").await, expected);
        assert_eq!(actix_status(&endpoints, "/health/ui/").await, expected);
    }
}

#[tokio::test]
async fn with_a_prefix_the_application_keeps_the_paths_without_it() {
    let (health, _db) = unhealthy_node();
    let endpoints = HealthService::builder(&health).prefix("/ops").build();
    let app = axum_app().with_health(endpoints.clone());
    for (path, _) in SERVED {
        assert_eq!(axum_status(&app, path).await, FALLBACK, "{path}");
        assert_eq!(actix_status(&endpoints, path).await, FALLBACK, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_health_server_serves_the_same_paths() {
    let (health, _db) = unhealthy_node();
    let server = HealthServer::builder(&health).bind("127.0.0.1:0").unwrap();
    let server = server.serve().unwrap();
    let address = server.local_addr().tcp().unwrap();
    for (path, expected) in cases(404) {
        assert_eq!(get(address, path).status, expected, "{path}");
    }
    server.close().await;
}

#[tokio::test]
async fn a_startup_task_keeps_only_the_other_paths_closed() {
    let (health, _db) = unhealthy_node();
    startup_gate(&health).add_task();
    let endpoints = HealthService::from(&health);
    let app = axum_app().with_health(endpoints.clone());
    assert_eq!(axum_status(&app, "/livez/").await, 200);
    assert_eq!(actix_status(&endpoints, "/livez/").await, 200);
    assert_eq!(axum_status(&app, "/live/").await, 503);
    assert_eq!(actix_status(&endpoints, "/live/").await, 503);

    let serves_its_own_probes = axum_app().layer(DrainLayer::new(&health));
    for (path, _) in SERVED {
        let status = axum_status(&serves_its_own_probes, path).await;
        assert_eq!(status, FALLBACK, "{path}");
    }
    assert_eq!(axum_status(&serves_its_own_probes, "/live/").await, 503);
}

#[tokio::test]
async fn a_trailing_slash_does_not_bypass_the_token() {
    let (health, _db) = unhealthy_node();
    let token = Token::new("secret-of-the-test").unwrap();
    let endpoints = HealthService::builder(&health).require_token(token).build();
    let app = axum_app().with_health(endpoints.clone());
    for (path, expected) in [
        ("/health/", 401),
        ("/readyz/?exclude=db", 401),
        ("/readyz/", 503),
        ("/livez/", 200),
    ] {
        assert_eq!(axum_status(&app, path).await, expected, "{path}");
        assert_eq!(actix_status(&endpoints, path).await, expected, "{path}");
    }
    let request = Request::get("/health/").header("authorization", "Bearer secret-of-the-test");
    let response = app.oneshot(request.body(Body::empty()).unwrap()).await;
    assert_eq!(response.unwrap().status(), 503);
}
