//! An axum service that serves `/readyz` from one database check: by hand, with healthkit or with
//! this toolkit. As the limit for their request rates, it can also serve a constant response.
//!
//! The database is a timer. `/queries` returns the number of its queries, and `/fail` and `/hang`
//! break it.
#![allow(clippy::print_stdout, reason = "it prints its address")]

use std::future::pending;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Result, bail};
use axum::{Router, http::StatusCode, routing::get};
use health_core::{CheckExt, Health, check_fn};
use health_http::axum::RouterExt;
use healthkit::{HealthCheckError, HealthRegistry, HealthStatus};
use tokio::net::TcpListener;

static QUERIES: AtomicU32 = AtomicU32::new(0);
static FAILS: AtomicBool = AtomicBool::new(false);
static HANGS: AtomicBool = AtomicBool::new(false);

#[tokio::main]
async fn main() -> Result<()> {
    let health = Health::new();
    let app = match std::env::args().nth(1).as_deref() {
        Some("constant") => Router::new().route("/readyz", get(async || "ok")),
        Some("hand-written") => hand_written(),
        Some("healthkit") => healthkit().await?,
        Some("ours") => ours(&health)?,
        _ => bail!("usage: peer_service constant|hand-written|healthkit|ours"),
    };
    let queries = async || QUERIES.load(Relaxed).to_string();
    let app = app
        .route("/queries", get(queries))
        .route("/fail", get(async || FAILS.store(true, Relaxed)))
        .route("/hang", get(async || HANGS.store(true, Relaxed)));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on http://{}", listener.local_addr()?);
    Ok(axum::serve(listener, app).await?)
}

async fn query() -> io::Result<()> {
    QUERIES.fetch_add(1, Relaxed);
    if FAILS.load(Relaxed) {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    if HANGS.load(Relaxed) {
        return pending().await;
    }
    tokio::time::sleep(Duration::from_millis(2)).await;
    Ok(())
}

fn hand_written() -> Router {
    let ready = async || query().await.or(Err(StatusCode::SERVICE_UNAVAILABLE));
    Router::new().route("/readyz", get(ready))
}

async fn healthkit() -> Result<Router> {
    let check = async || match query().await {
        Ok(()) => Ok(HealthStatus::Healthy),
        Err(error) => Err(HealthCheckError::CheckFailed(error.to_string())),
    };
    let registry = HealthRegistry::new();
    registry.add_check_async("database", check).await?;
    Ok(healthkit::axum::readiness_route(registry))
}

fn ours(health: &Health) -> Result<Router> {
    health.register(check_fn("database", |_| async { Ok(query().await?) }).critical())?;
    health.start()?;
    Ok(Router::new().with_health(health))
}
