//! Sends the same request to an axum application and to an actix-web application.
#![allow(
    clippy::unwrap_used,
    reason = "tests: a helper that panics fails the test that called it"
)]

use actix_web::test::{TestRequest, call_service, init_service};
use actix_web::{App, web};
use axum::Router;
use axum::body::Body;
use axum::http::Request;
use health_core::{Health, Reporter, ReporterSpec};
use health_http::HealthService;
use health_http::actix::HealthMiddleware;
use tower::ServiceExt;

/// The status code of the application's fallback. No endpoint responds with it.
pub(crate) const FALLBACK: u16 = 202;

pub(crate) fn unhealthy_node() -> (Health, Reporter) {
    let health = Health::new();
    let spec = ReporterSpec::new("db").critical();
    let db = health.register_reporter(spec).unwrap();
    health.start().unwrap();
    db.set_healthy();
    db.set_unhealthy("connection refused");
    (health, db)
}

pub(crate) fn axum_app() -> Router {
    Router::new().fallback(async || axum::http::StatusCode::ACCEPTED)
}

pub(crate) async fn axum_status(app: &Router, path: &str) -> u16 {
    let request = Request::get(path).body(Body::empty()).unwrap();
    let response = app.clone().oneshot(request).await.unwrap();
    response.status().as_u16()
}

#[expect(clippy::future_not_send, reason = "actix-web's services are not Send")]
pub(crate) async fn actix_status(endpoints: &HealthService, path: &str) -> u16 {
    let app = App::new().default_service(web::to(actix_web::HttpResponse::Accepted));
    let app = init_service(app.wrap(HealthMiddleware::new(endpoints.clone()))).await;
    let response = call_service(&app, TestRequest::with_uri(path).to_request()).await;
    response.status().as_u16()
}
