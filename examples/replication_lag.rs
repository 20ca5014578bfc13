//! Turns the log positions of a leader and a follower into a lag in seconds, and predicts it by linear regression.
//!
//! The simulated follower falls behind for a minute, and then catches up. The program prints the measured
//! and the predicted lag side by side. The log shows the alerts, and the page a chart.
//! The example `everything` polls the positions from PostgreSQL instead.
#![expect(clippy::print_stdout, reason = "prints its address and the lag")]

use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

use health_core::{BoxError, Health};
use health_http::HealthServer;
use health_lag::{Follower, LagMonitor, Sample};
use health_shutdown::{Shutdown, Worker};

#[tokio::main]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    tracing_subscriber::fmt::init();
    let address = std::env::args().nth(1);
    let address = address.as_deref().unwrap_or("127.0.0.1:8080");

    let health = Health::new();
    let lag = LagMonitor::new(&health)?;
    let standby = lag.follower("standby")?;
    standby.push(Sample::new(0, 0))?;

    let shutdown = Shutdown::new(&health)?;
    shutdown.spawn_worker("replication", Duration::from_mins(1), |worker| {
        replicate(worker, standby)
    })?;
    let server = HealthServer::builder(&health).bind(address)?.serve()?;
    println!("listening on http://{}/health/ui", server.local_addr());
    Ok(shutdown.run().await.exit_process())
}

/// The leader writes 100 entries per second. The follower applies 40 at first, and 300 later.
async fn replicate(mut worker: Worker, standby: Follower) -> Result<(), BoxError> {
    let (mut written, mut applied) = (0, 0);
    let pause = Duration::from_secs(1);
    while worker.idle(tokio::time::sleep(pause)).await.is_some() {
        let rate = if written < 6_000 { 40 } else { 300 };
        written += 100;
        applied = written.min(applied + rate);
        standby.push(Sample::new(written, applied))?;
        let status = standby.status().ok_or("the follower is not registered")?;
        if let (Some(measured), Some(predicted)) = (status.lag_duration(), status.predicted) {
            println!(
                "measured {:4.1} s | predicted {:4.1} s in {:?}",
                measured.as_secs_f64(),
                predicted.lag.as_secs_f64(),
                predicted.horizon,
            );
        }
    }
    Ok(())
}
