//! The service with a hand-written probe, and axum's own graceful shutdown.

use std::env;
use std::error::Error;

use axum::{http::StatusCode, routing::get};
use sqlx::PgPool;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use crate::parts::Part;
use crate::routes::routes;

#[tokio::main]
pub(crate) async fn run() -> Result<(), Box<dyn Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let pool = PgPool::connect_lazy(&env::var("DATABASE_URL")?)?;
    let listener = TcpListener::bind(env::var("ADDRESS")?).await?;
    let (jobs, task) = match Part::from_env()? {
        Some(part) => part.start_by_hand(&pool).await?.unzip(),
        None => (None, None),
    };
    let app = routes(pool.clone(), jobs).route("/readyz", get(|| ready(pool)));
    let stop = async move {
        terminate.recv().await;
    };
    axum::serve(listener, app)
        .with_graceful_shutdown(stop)
        .await?;
    // The server has dropped the senders, so the task ends after its last job.
    if let Some(task) = task {
        task.await?;
    }
    Ok(())
}

async fn ready(pool: PgPool) -> StatusCode {
    match sqlx::query("SELECT 1").execute(&pool).await {
        Ok(_) => StatusCode::OK,
        Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}
