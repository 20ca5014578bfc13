//! A replica for tests. The `fault` table says how long a round of its job takes, and whether it
//! kills the process.
//!
//! It reads `DATABASE_URL`, `HOSTNAME` and `PORT`, and `PERIOD` and `LEASE` in seconds.

use std::env;
use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

use axum::Router;
use health_cluster::{Cluster, Job};
use health_core::{BoxError, Health};
use health_http::HealthService;
use health_postgres::PostgresStore;
use health_shutdown::Shutdown;
use sqlx::PgPool;
use tokio::net::TcpListener;

/// The exit code of a round that kills the process.
const CRASHED: i32 = 99;

#[tokio::main]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    tracing_subscriber::fmt::init();
    let period = Duration::from_secs(env::var("PERIOD")?.parse()?);
    let lease = Duration::from_secs(env::var("LEASE")?.parse()?);
    let address = format!("127.0.0.1:{}", env::var("PORT")?);
    let listener = TcpListener::bind(address).await?;
    let pool = PgPool::connect_lazy(&env::var("DATABASE_URL")?)?;
    let health = Health::new();
    let shutdown = Shutdown::new(&health)?;

    let store = PostgresStore::new(pool.clone(), "shop");
    let cluster = Cluster::builder(&health).lease(lease).join(store).await?;
    let job = Job::every("cleanup", period, move |_| cleanup(pool.clone()));
    cluster.spawn_job(job.timeout(Duration::from_mins(10)))?;

    let app = Router::new();
    let endpoints = HealthService::builder(&health).details();
    let server = health_http::axum::serve(listener, app, endpoints);
    let report = shutdown.serve(server).await;
    Ok(report.exit_process())
}

async fn cleanup(pool: PgPool) -> Result<(), BoxError> {
    // The round keeps one connection, because the pool would hide a restart of the server between
    // the statements.
    let mut connection = pool.acquire().await?;
    let fault = sqlx::query_as("SELECT seconds, crashes FROM fault");
    let (seconds, crashes): (i32, bool) = fault.fetch_one(&mut *connection).await?;
    if crashes {
        std::process::exit(CRASHED);
    }
    tracing::info!("cleaning up");
    let work = sqlx::query("SELECT pg_sleep($1)").bind(seconds);
    work.execute(&mut *connection).await?;
    Ok(())
}
