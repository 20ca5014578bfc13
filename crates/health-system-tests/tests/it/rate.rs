//! The rate check as a layer around the health endpoints.

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode};
use axum::routing::get;
use health_checks::passive::RateCheck;
use health_core::{CheckExt, Health};
use health_http::axum::RouterExt;
use tower::ServiceExt;

#[tokio::test(start_paused = true)]
async fn failing_probes_do_not_keep_a_node_out_of_service() {
    let health = Health::new();
    let check = RateCheck::new();
    let app = Router::new()
        .route("/", get(async || StatusCode::INTERNAL_SERVER_ERROR))
        .with_health(&health)
        .layer(check.recorder());
    let status = async |path: &str| {
        let request = Request::get(path).body(Body::empty()).unwrap();
        app.clone().oneshot(request).await.unwrap().status()
    };
    for _ in 0..100 {
        status("/").await;
    }
    health.register(check.critical()).unwrap();
    health.start().unwrap();
    health.run_now("rate").await.unwrap();
    assert_eq!(status("/ready").await, StatusCode::SERVICE_UNAVAILABLE);

    // The node is not ready, so it gets only probes.
    for _ in 0..300 {
        tokio::time::sleep(Duration::from_secs(1)).await;
        status("/ready").await;
    }
    assert_eq!(status("/ready").await, StatusCode::OK);
    health.stop().await;
}
