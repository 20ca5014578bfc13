//! An axum service whose handlers occupy the runtime, with or without `Shutdown`.
#![allow(clippy::print_stdout, reason = "it prints its address")]

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use axum::{Router, routing::get};
use clap::Parser;
use health_core::Health;
use health_shutdown::Shutdown;
use tokio::net::TcpListener;

#[derive(Parser)]
struct Flags {
    /// Run plain axum, with a hand-written probe
    #[arg(long)]
    plain: bool,
}

#[tokio::main(worker_threads = 4)]
async fn main() -> Result<ExitCode> {
    let flags = Flags::parse();
    let app = Router::new().route("/work", get(work));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on http://{}", listener.local_addr()?);
    if flags.plain {
        axum::serve(listener, app.route("/livez", get(async || "ok"))).await?;
        return Ok(ExitCode::SUCCESS);
    }
    let health = Health::new();
    let server = health_http::axum::serve(listener, app, &health);
    let shutdown = Shutdown::new(&health)?;
    let report = shutdown.serve(server).await;
    Ok(report.exit_process())
}

async fn work() {
    // Stands for reading a file, which wakes the task from another thread.
    let _ = tokio::task::spawn_blocking(|| ()).await;
    // Stands for a computation, but takes the same time on every machine.
    std::thread::sleep(Duration::from_millis(40));
}
