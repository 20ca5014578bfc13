//! A name in a path may be percent-encoded, as generated clients send it.
#![allow(
    clippy::unwrap_used,
    reason = "tests: a helper that panics fails the test that called it"
)]

use axum::Router;
use axum::http::Request;
use health_core::{Group, Health, Reporter, ReporterSpec};
use health_http::axum::RouterExt;
use health_http::{HealthService, Token};

use crate::frameworks::{actix_status, axum_app, axum_status};

fn node() -> (Health, Reporter) {
    let health = Health::new();
    let redis = health.register_reporter(ReporterSpec::new("redis:6379"));
    let redis = redis.unwrap();
    redis.set_healthy();
    for name in ["eu:caches", "readiness"] {
        let group = Group::listed(name, ["redis:6379"]);
        health.register_group(group).unwrap();
    }
    health.start().unwrap();
    (health, redis)
}

fn status(endpoints: &HealthService, method: &str, path: &str) -> u16 {
    let request = Request::builder().method(method).uri(path);
    let response = endpoints.respond(&request.body(()).unwrap());
    response.status().as_u16()
}

#[tokio::test]
async fn a_name_is_decoded_once_and_selects_no_other_route() {
    let (health, _redis) = node();
    let endpoints = HealthService::builder(&health).details().build();
    let app = axum_app().with_health(endpoints.clone());
    let nested = Router::new().nest("/api", app.clone());

    for (path, expected) in [
        ("/health/checks/redis:6379", 200),
        ("/health/checks/redis%3A6379", 200),
        ("/health/checks/%72edis%3a6379", 200),
        ("/health/history/redis%3A6379", 200),
        ("/health/groups/eu%3Acaches", 200),
        ("/actuator/health/redis%3A6379", 200),
        ("/actuator/health/eu%3Acaches", 200),
        ("/actuator/health/eu%3Acaches/redis%3A6379", 200),
        ("/health/checks/redis%253A6379", 404),
        ("/actuator/health/redis%253A6379", 404),
        ("/health/checks/redis%3A6379%2F", 404),
        ("/health/checks/..%2Fready", 404),
        ("/health/groups/%2E%2E%2Fchecks%2Fredis:6379", 404),
        ("/actuator/health/eu:caches%2Fredis:6379", 404),
        ("/health/checks/redis%3", 404),
        ("/health/checks/redis:6379%3F", 404),
        ("/health/checks/redis:6379%23", 404),
    ] {
        assert_eq!(status(&endpoints, "GET", path), expected, "{path}");
        assert_eq!(axum_status(&app, path).await, expected, "{path}");
        assert_eq!(actix_status(&endpoints, path).await, expected, "{path}");
        let path = format!("/api{path}");
        assert_eq!(axum_status(&nested, &path).await, expected, "{path}");
    }

    for path in ["/health/checks%2Fredis:6379", "/health/checks/%FF"] {
        assert_eq!(status(&endpoints, "GET", path), 404, "{path}");
    }
}

#[tokio::test]
async fn the_rules_for_a_name_apply_to_its_encoded_form() {
    let (health, _redis) = node();
    let open = HealthService::builder(&health).details().build();
    let token = Token::new("secret-of-the-test").unwrap();
    let closed = HealthService::builder(&health).require_token(token).build();
    health.begin_maintenance("");

    for (endpoints, method, path, expected) in [
        (&open, "OPTIONS", "/actuator/health/eu%3Acaches", 200),
        (&open, "GET", "/actuator/health/%72eadiness", 503),
        (&closed, "GET", "/health/checks/redis%3A6379", 401),
        (&closed, "GET", "/actuator/health/redis%3A6379", 404),
    ] {
        assert_eq!(status(endpoints, method, path), expected, "{path}");
    }
}
