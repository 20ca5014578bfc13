//! A service that migrates its database before it is ready. Meanwhile `/readyz` is 503 and names
//! the migration, and `/users` is 503 with `Retry-After`.
//!
//! The argument is how long the migration takes, 20 s by default. With a second argument, `fail`,
//! the migration fails, and the process exits with code 70. A stop signal abandons the migration.
#![expect(clippy::print_stdout, reason = "prints its address")]

use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;
use std::{env, io};

use axum::{Router, routing::get};
use health_core::Health;
use health_http::HealthService;
use health_shutdown::Shutdown;
use tokio::net::TcpListener;

#[tokio::main]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    tracing_subscriber::fmt().with_writer(io::stderr).init();
    let time = parse_duration(env::args().nth(1).as_deref().unwrap_or("20s"))?;
    let fails = env::args().nth(2).is_some_and(|word| word == "fail");

    let health = Health::new();
    let shutdown = Shutdown::new(&health)?;
    shutdown.spawn_startup("migrations", async move {
        migrate(time, fails).await?;
        Ok(())
    })?;

    let app = Router::new().route("/users", get(|| async { "alice, bob" }));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    println!("listening on http://{address}");
    println!("try: curl -i http://{address}/users");
    println!("page: http://{address}/health/ui");
    let endpoints = HealthService::builder(&health).details();
    let server = health_http::axum::serve(listener, app, endpoints);
    let report = shutdown.serve(server).await;
    Ok(report.exit_process())
}

async fn migrate(time: Duration, fails: bool) -> io::Result<()> {
    tracing::info!(
        "migrating for {}; meanwhile /readyz and /users respond with 503, and /livez with 200",
        humantime::format_duration(time)
    );
    tokio::time::sleep(time).await;
    if fails {
        return Err(io::Error::other("the column `email` already exists"));
    }
    tracing::info!("migrated; /users now responds with 200");
    Ok(())
}

/// Parses a duration such as `500ms` or `1m`. A plain number means seconds.
fn parse_duration(text: &str) -> Result<Duration, humantime::DurationError> {
    match text.parse::<f64>() {
        Ok(seconds) => humantime::parse_duration(&format!("{seconds}s")),
        Err(_) => humantime::parse_duration(text),
    }
}
