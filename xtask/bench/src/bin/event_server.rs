//! A `HealthServer` with 40 events a second, and room for 2,000 connections.
#![allow(clippy::print_stdout, reason = "it prints its address")]

use std::error::Error;
use std::time::Duration;

use health_core::{Health, ReporterSpec};
use health_http::HealthServer;
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_millis(50);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let health = Health::new();
    health.start()?;
    let server = HealthServer::builder(&health)
        .max_connections(2_000)
        .own_thread()
        .bind("127.0.0.1:0")?
        .serve()?;
    println!("listening on http://{}", server.local_addr());
    let reporter = health.reporter(ReporterSpec::new("queue"))?;
    // Long, so that the buffers of a client that does not read are soon full.
    let message = "x".repeat(900);
    loop {
        reporter.set_degraded(message.clone());
        sleep(PAUSE).await;
        reporter.set_healthy();
        sleep(PAUSE).await;
    }
}
