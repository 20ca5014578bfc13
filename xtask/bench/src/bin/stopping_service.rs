//! An axum service that takes `POST`s, and stops gracefully at SIGTERM: with axum's own shutdown, or
//! with ours.
#![allow(clippy::print_stdout, reason = "it prints its address")]

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail};
use axum::{Router, routing::post};
use health_core::Health;
use health_shutdown::Shutdown;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

/// Both services keep serving for this long. nginx ignores readiness, so a longer delay would only
/// make the benchmark slower.
const DRAIN_DELAY: Duration = Duration::from_millis(500);

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let app = Router::new().route("/orders", post(async |_order: String| "stored"));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on http://{}", listener.local_addr()?);

    match std::env::args().nth(1).as_deref() {
        Some("plain") => {
            let mut terminate = signal(SignalKind::terminate())?;
            let stop = async move {
                terminate.recv().await;
                sleep(DRAIN_DELAY).await;
            };
            axum::serve(listener, app)
                .with_graceful_shutdown(stop)
                .await?;
            Ok(ExitCode::SUCCESS)
        }
        Some("ours") => {
            let health = Health::new();
            let shutdown = Shutdown::builder(&health)
                .drain_delay(DRAIN_DELAY)
                .install()?;
            let server = health_http::axum::serve(listener, app, &health);
            Ok(shutdown.serve(server).await.exit_process())
        }
        _ => bail!("usage: stopping_service plain|ours"),
    }
}
