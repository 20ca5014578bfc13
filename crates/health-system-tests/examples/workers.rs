//! The programs of the guide to workers and of its recipes. The first argument selects one.
//!
//! They listen on `ADDRESS`, and have no drain delay. `DEADLINE` is their deadline in seconds.
#![allow(
    clippy::duration_suboptimal_units,
    clippy::print_stdout,
    clippy::redundant_closure_for_method_calls,
    clippy::unused_async,
    reason = "written as a user would, with the code of the guides"
)]

use std::env;
use std::future::pending;
use std::process::ExitCode;
use std::time::Duration;

use health_core::{BoxError, Health};
use health_shutdown::{Phase, Shutdown, ShutdownBuilder, Step};
use tokio::sync::mpsc;

mod first_worker {
    include!(concat!(env!("OUT_DIR"), "/first_worker.rs"));
}

#[expect(unused_imports, reason = "the test creates its channel")]
mod batches {
    include!(concat!(env!("OUT_DIR"), "/batches.rs"));
}

mod billing {
    include!(concat!(env!("OUT_DIR"), "/billing.rs"));
}

mod buffer {
    include!(concat!(env!("OUT_DIR"), "/buffer.rs"));
}

mod redis_list {
    include!(concat!(env!("OUT_DIR"), "/consume.rs"));
}

mod retrying {
    use health_shutdown::Worker;
    use tokio::sync::mpsc;
    use tokio::time::{Duration, sleep};

    include!(concat!(env!("OUT_DIR"), "/ingest.rs"));
}

const WORKER_TIMEOUT: Duration = Duration::from_mins(1);

fn main() -> Result<ExitCode, BoxError> {
    match env::args().nth(1).as_deref() {
        Some("first-worker") => Ok(first_worker::run()?),
        Some("batches") => batches::run(),
        Some("billing") => billing::run(),
        Some("buffer") => buffer::run(),
        Some("redis-list") => consume_list(),
        Some("kept-sender") => retry_with_kept_sender(),
        _ => Err("expected the name of a program".into()),
    }
}

fn configure(builder: ShutdownBuilder) -> ShutdownBuilder {
    let builder = builder.drain_delay(Duration::ZERO);
    match env::var("DEADLINE").map(|seconds| seconds.parse()) {
        Ok(Ok(seconds)) => builder.deadline(Duration::from_secs(seconds)),
        _ => builder,
    }
}

/// A channel with a sender that outlives the server, as in the state of a second port.
fn channel_with_kept_sender<T>(capacity: usize) -> (mpsc::Sender<T>, mpsc::Receiver<T>) {
    let (sender, queue) = mpsc::channel(capacity);
    std::mem::forget(sender.clone());
    (sender, queue)
}

/// Takes jobs from the Redis at `REDIS_URL`, as the replica `POD`.
#[tokio::main]
async fn consume_list() -> Result<ExitCode, BoxError> {
    tracing_subscriber::fmt::init();
    let client = redis::Client::open(env::var("REDIS_URL")?)?;
    let replica = env::var("POD")?;
    let shutdown = configure(Shutdown::builder(&Health::new())).install()?;
    shutdown.spawn_worker("ingest", WORKER_TIMEOUT, |worker| {
        redis_list::consume(worker, client, replica)
    })?;
    Ok(shutdown.run().await.exit_process())
}

/// Stores a job from Redis, or hangs if `HANG` is set.
async fn store(job: &str) -> Result<(), BoxError> {
    if env::var_os("HANG").is_some() {
        println!("took {job}");
        pending::<()>().await;
    }
    println!("stored {job}");
    Ok(())
}

/// Stores one job in the `spool` folder, with a worker that never ends. If `FLUSH` is set, a step
/// follows the worker.
#[tokio::main]
async fn retry_with_kept_sender() -> Result<ExitCode, BoxError> {
    tracing_subscriber::fmt::init();
    let shutdown = configure(Shutdown::builder(&Health::new())).install()?;
    let (jobs, queue) = mpsc::channel(1);
    shutdown.spawn_worker("ingest", WORKER_TIMEOUT, |worker| {
        retrying::ingest(worker, queue, Storage)
    })?;
    if env::var_os("FLUSH").is_some() {
        shutdown.add_step(Phase::Flush, Step::new("flush", |_| async {}))?;
    }

    jobs.send("job".to_owned()).await?;
    Ok(shutdown.run().await.exit_process())
}

struct Storage;

impl Storage {
    async fn store(&self, job: &str) -> anyhow::Result<()> {
        tokio::fs::write("spool/latest", job).await?;
        println!("stored {job}");
        Ok(())
    }
}
