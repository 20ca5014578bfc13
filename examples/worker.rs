//! A queue worker without a server. If the worker hangs, panics or returns early, the process exits with code 70.
//!
//! This worker hangs in its fifth job.

use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

use health_core::Health;
use health_shutdown::{Shutdown, Worker};
use tokio::sync::mpsc::{self, Receiver};

/// How long one job may take. In production, allow more than the longest wait of a client, such as 60 s.
const JOB_TIMEOUT: Duration = Duration::from_secs(3);

#[tokio::main]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    tracing_subscriber::fmt::init();
    let health = Health::new();
    // No load balancer needs time to notice the shutdown.
    let shutdown = Shutdown::builder(&health)
        .drain_delay(Duration::ZERO)
        .install()?;

    let (jobs, queue) = mpsc::channel(16);
    shutdown.spawn_worker("ingest", JOB_TIMEOUT, |worker| ingest(worker, queue))?;
    for job in 1..=5 {
        jobs.send(job).await?;
    }
    Ok(shutdown.run().await.exit_process())
}

async fn ingest(mut worker: Worker, mut queue: Receiver<u32>) {
    // Waiting in `idle` does not count as hanging. It returns `None` when the worker must stop.
    while let Some(Some(job)) = worker.idle(queue.recv()).await {
        process(job).await;
    }
    // `main` keeps its sender, so the queue never ends by itself. Refuse new jobs, and finish those that were accepted.
    queue.close();
    while let Some(job) = queue.recv().await {
        worker.beat();
        process(job).await;
    }
}

async fn process(job: u32) {
    tracing::info!("processing job {job}");
    if job == 5 {
        std::future::pending::<()>().await;
    }
    tokio::time::sleep(Duration::from_millis(500)).await;
}
