//! Runs a job once per period on one of several replicas. Start it in two terminals, and stop or
//! kill the leader. A leader that was killed is replaced after its lease of 15 s.
//!
//! The argument is the period, 1 s by default. With `leader 1h`, you can see that neither a restart
//! nor a new leader runs the job again before the hour is over.
#![expect(clippy::print_stdout, reason = "printing is the job")]

use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

use health_cluster::{Cluster, Job};
use health_core::Health;
use health_shutdown::Shutdown;
use health_sqlite::SqliteStore;

#[tokio::main]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    tracing_subscriber::fmt::init();
    let period = std::env::args().nth(1).unwrap_or("1s".into());
    let period = parse_duration(&period).map_err(|error| format!("invalid period: {error}"))?;
    // The default node id is the host name, which these replicas share.
    let id = format!("replica-{}", std::process::id());
    let health = Health::builder().node_id(id).build();
    let shutdown = Shutdown::new(&health)?;

    // Replicas on several machines use `PostgresStore` or `EtcdStore`.
    let file = std::env::temp_dir().join("health-leader.sqlite");
    let cluster = Cluster::join(&health, SqliteStore::open(file, "shop").await?).await?;
    let job = Job::every("mail", period, |round| async move {
        println!("epoch {}: sending reminders", round.epoch());
    });
    cluster.spawn_job(job.timeout(Duration::from_mins(1)))?;
    Ok(shutdown.run().await.exit_process())
}

/// Parses a duration such as `500ms` or `1m`. A plain number means seconds.
fn parse_duration(text: &str) -> Result<Duration, humantime::DurationError> {
    match text.parse::<f64>() {
        Ok(seconds) => humantime::parse_duration(&format!("{seconds}s")),
        Err(_) => humantime::parse_duration(text),
    }
}
