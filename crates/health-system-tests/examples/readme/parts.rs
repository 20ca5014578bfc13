//! The optional parts of the service. Each is written twice: as the guides show, and by hand.

use std::env;
use std::error::Error;
use std::io;

use clap::ValueEnum;
use health_shutdown::{Phase, Shutdown, Step};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::task::JoinHandle;
use tokio::time::{Duration, sleep};

use chain::{enrich, store};

/// Longer than the drain delay plus [`WORKER_TIMEOUT`], or plus the default deadline of a step.
const LONG_SECONDS: u64 = 15;
const WORKER_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub(crate) enum Part {
    /// One worker enriches each job, and a second one stores it.
    Chain,
    /// Each job takes long.
    LongJob,
    /// The same, and the job shows its progress.
    LongJobWithBeats,
    /// The worker returns an error at its first job.
    FailingJob,
    /// The jobs are stored after the last request, which takes long.
    SlowFlush,
    /// A long migration comes before the first request. It counts as a stored job.
    Migration,
    /// The service handles SIGHUP, as one does that reloads its configuration.
    Reload,
}

/// The code of `docs/shutdown.md`.
mod chain {
    include!(concat!(env!("OUT_DIR"), "/chain.rs"));
}

impl Part {
    pub(crate) fn from_env() -> Result<Option<Self>, String> {
        let name = env::var("PART").ok();
        name.map(|name| Self::from_str(&name, false)).transpose()
    }

    /// Starts the part with the toolkit. Returns the sender for its jobs.
    pub(crate) fn attach(self, shutdown: &Shutdown) -> Result<Sender<String>, Box<dyn Error>> {
        let (jobs, mut queue) = mpsc::channel(64);
        match self {
            Self::Chain => return Ok(chain::spawn_chain(shutdown)?),
            Self::LongJob | Self::LongJobWithBeats => {
                shutdown.spawn_worker("jobs", WORKER_TIMEOUT, |mut worker| async move {
                    while let Some(Some(job)) = worker.idle(queue.recv()).await {
                        work_long(|| {
                            if self == Self::LongJobWithBeats {
                                worker.beat();
                            }
                        })
                        .await;
                        store(job).await;
                    }
                })?;
            }
            Self::FailingJob => {
                shutdown.spawn_worker("jobs", WORKER_TIMEOUT, |mut worker| async move {
                    worker.idle(queue.recv()).await;
                    Err("invalid job".into())
                })?;
            }
            Self::SlowFlush => {
                let step = Step::new("flush", |_| flush(queue));
                shutdown.add_step(Phase::Flush, step)?;
            }
            Self::Migration => shutdown.spawn_startup("migration", migrate())?,
            Self::Reload => handle_hangup()?,
        }
        Ok(jobs)
    }

    /// Starts the part without the toolkit. Returns the queue and the task that empties it, if the part takes jobs.
    pub(crate) async fn start_by_hand(
        self,
    ) -> io::Result<Option<(Sender<String>, JoinHandle<()>)>> {
        let (jobs, mut queue) = mpsc::channel(64);
        let task = match self {
            Self::Chain => tokio::spawn(async move {
                while let Some(job) = queue.recv().await {
                    store(enrich(job).await).await;
                }
            }),
            Self::LongJob | Self::LongJobWithBeats => tokio::spawn(async move {
                while let Some(job) = queue.recv().await {
                    work_long(|| ()).await;
                    store(job).await;
                }
            }),
            Self::FailingJob => tokio::spawn(async move { drop(queue.recv().await) }),
            Self::SlowFlush => tokio::spawn(flush(queue)),
            Self::Migration => {
                migrate().await;
                return Ok(None);
            }
            Self::Reload => return handle_hangup().map(|()| None),
        };
        Ok(Some((jobs, task)))
    }
}

/// Calls `progress` once a second.
async fn work_long(progress: impl Fn()) {
    for _ in 0..LONG_SECONDS {
        sleep(Duration::from_secs(1)).await;
        progress();
    }
}

async fn migrate() {
    work_long(|| ()).await;
    store("job".into()).await;
}

/// Collects the jobs until the server has stopped, and then stores them.
async fn flush(mut queue: Receiver<String>) {
    let mut jobs = Vec::new();
    while let Some(job) = queue.recv().await {
        jobs.push(job);
    }
    work_long(|| ()).await;
    for job in jobs {
        store(job).await;
    }
}

/// tokio keeps its handler after the listener is dropped.
fn handle_hangup() -> io::Result<()> {
    signal(SignalKind::hangup()).map(drop)
}
