//! A member whose store is built from the application's pool, and whose leader job saturates that
//! pool.
//!
//! The arguments are the member's name and the PostgreSQL URL.
#![expect(clippy::print_stdout, reason = "prints its address")]

use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::try_join_all;
use health_cluster::{Cluster, Job, Worker};
use health_core::{BoxError, Health};
use health_http::{HealthService, axum::RouterExt};
use health_postgres::PostgresStore;
use sqlx::PgPool;
use tokio::net::TcpListener;

#[tokio::main]
async fn main() -> Result<()> {
    let argument = |index| std::env::args().nth(index).context("usage: NAME URL");
    let health = Health::builder().node_id(argument(1)?).build();
    health.start()?;
    let pool = PgPool::connect_lazy(&argument(2)?)?;
    let cluster = Cluster::join(&health, PostgresStore::new(pool.clone(), "shop")).await?;
    let job = Job::endless("saturate", move |job, _| saturate(job, pool.clone()));
    cluster.spawn_job(job.timeout(Duration::from_mins(1)))?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on http://{}", listener.local_addr()?);
    let app = axum::Router::new().with_health(HealthService::builder(&health).details());
    Ok(axum::serve(listener, app).await?)
}

async fn saturate(job: Worker, pool: PgPool) -> Result<(), BoxError> {
    while !job.is_stopping() {
        let query = |_| sqlx::query("SELECT pg_sleep(5)").execute(&pool);
        try_join_all((0..pool.options().get_max_connections()).map(query)).await?;
    }
    Ok(())
}
