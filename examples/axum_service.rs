//! A web service on axum: its own routes, its health and the page for people on one port, and a
//! shutdown that loses no request.
#![expect(clippy::print_stdout, reason = "prints its address")]

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use axum::{Router, routing::get};
use clap::Parser;
use health_core::{CheckExt, Health, Registration, check_fn_with_state};
use health_http::{HealthService, axum::ConnectionCloseLayer};
use health_shutdown::{Shutdown, ShutdownReport};
use tokio::net::TcpListener;

/// A web service with its health at /health, and a page for people at /health/ui.
#[derive(Parser)]
struct Flags {
    /// Where it listens
    #[arg(long, default_value = "127.0.0.1:8080")]
    listen: String,
    /// A check that fails while PATH is missing; may be repeated
    #[arg(long, value_name = "NAME=PATH[:critical]")]
    file_check: Vec<String>,
    /// How long requests are still served after SIGTERM
    #[arg(long, default_value = "5s", value_parser = humantime::parse_duration)]
    drain_delay: Duration,
}

#[tokio::main]
async fn main() -> Result<ShutdownReport, Box<dyn Error>> {
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .init();
    let flags = Flags::parse();
    let health = Health::new();
    for text in &flags.file_check {
        health.register(file_check(text)?)?;
    }
    health.start()?;
    let shutdown = Shutdown::builder(&health)
        .drain_delay(flags.drain_delay)
        .install()?;

    let app = Router::new()
        .route("/", get(|| async { "hello\n" }))
        .merge(HealthService::new(&health))
        .layer(ConnectionCloseLayer::new(&health));
    let listener = TcpListener::bind(flags.listen).await?;
    println!("listening on http://{}", listener.local_addr()?);
    let server = axum::serve(listener, app);
    Ok(shutdown
        .serve(|stop| server.with_graceful_shutdown(stop))
        .await)
}

/// Reads `NAME=PATH[:critical]`.
fn file_check(text: &str) -> Result<Registration, Box<dyn Error>> {
    let (name, path) = text
        .split_once('=')
        .ok_or("--file-check: write NAME=PATH[:critical]")?;
    let (path, critical) = match path.strip_suffix(":critical") {
        Some(path) => (path, true),
        None => (path, false),
    };
    let check = check_fn_with_state(name, PathBuf::from(path), |path| async move {
        tokio::fs::metadata(path).await?;
        Ok(())
    });
    let check = check.interval(Duration::from_secs(1));
    Ok(if critical { check.critical() } else { check })
}
