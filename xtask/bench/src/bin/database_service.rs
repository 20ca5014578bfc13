//! An axum service on an sqlx pool, with the README's check or with a hand-written `/ready`.
//!
//! The arguments are `toolkit` or `hand-written`, and the PostgreSQL URL.
#![expect(clippy::print_stdout, reason = "prints its address")]

use std::time::Duration;

use anyhow::{Context, Result, bail};
use axum::extract::State;
use axum::http::StatusCode;
use axum::{Router, routing::get};
use health_core::{CheckExt, Health};
use health_http::axum::RouterExt;
use health_postgres::PostgresCheck;
use sqlx::PgPool;
use tokio::net::TcpListener;
use tokio::time::timeout;

#[tokio::main]
async fn main() -> Result<()> {
    let argument = |index| std::env::args().nth(index).context("usage: KIND URL");
    let pool = PgPool::connect_lazy(&argument(2)?)?;
    let routes = Router::new()
        .route("/orders", get(orders))
        .route("/cached", get(|| async { "hello" }));

    let health = Health::new();
    let app = match argument(1)?.as_str() {
        "hand-written" => routes.route("/ready", get(ready)).with_state(pool),
        "toolkit" => {
            health.register(PostgresCheck::new(pool.clone()).critical())?;
            health.start()?;
            routes.with_state(pool).with_health(&health)
        }
        kind => bail!("unknown kind {kind}"),
    };

    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on http://{}", listener.local_addr()?);
    Ok(axum::serve(listener, app).await?)
}

async fn orders(State(pool): State<PgPool>) -> StatusCode {
    match sqlx::query("SELECT * FROM orders").execute(&pool).await {
        Ok(_) => StatusCode::OK,
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

async fn ready(State(pool): State<PgPool>) -> StatusCode {
    let query = sqlx::query("SELECT 1").execute(&pool);
    match timeout(Duration::from_secs(1), query).await {
        Ok(Ok(_)) => StatusCode::OK,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}
