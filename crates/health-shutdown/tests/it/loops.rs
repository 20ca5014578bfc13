//! Ordinary tokio loops as workers, each with six kinds of jobs, for an hour of paused time.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt};
use health_core::{BoxError, CheckStatus};
use health_shutdown::Worker;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{interval, sleep, timeout};

use crate::journal::running;
use crate::secs;

const MINUTE: Duration = secs(60);

#[derive(Clone, Copy, Debug)]
enum Loop {
    Channel,
    Backoff,
    Select,
    Concurrent,
    Spawned,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Jobs {
    Good,
    /// No job arrives after the first 20.
    Quiet,
    Failing,
    Panicking,
    OneHangs,
    AllHang,
}

/// For how many minutes the service ran, in how many of them it was degraded, its exit code, and
/// the jobs that it took and never finished.
type Outcome = (u32, u32, u8, u32);

#[test]
fn any_loop_is_judged_by_its_attempts() {
    use Loop::{Backoff, Channel, Concurrent, Select, Spawned};
    const ALL: &[Loop] = &[Channel, Backoff, Select, Concurrent, Spawned];
    let table: &[(Jobs, &[Loop], Outcome)] = &[
        (Jobs::Good, ALL, (60, 0, 0, 0)),
        (Jobs::Quiet, ALL, (60, 0, 0, 0)),
        (Jobs::Failing, ALL, (60, 60, 0, 0)),
        (Jobs::Panicking, ALL, (60, 60, 0, 0)),
        (Jobs::OneHangs, &[Concurrent, Spawned], (60, 59, 124, 1)),
        (Jobs::OneHangs, &[Backoff, Select], (10, 9, 70, 1)),
        (Jobs::OneHangs, &[Channel], (10, 9, 70, 3)),
        (Jobs::AllHang, &[Backoff, Select], (10, 9, 70, 1)),
        (Jobs::AllHang, &[Channel], (10, 9, 70, 3)),
        (Jobs::AllHang, &[Concurrent], (10, 9, 70, 8)),
        (Jobs::AllHang, &[Spawned], (10, 9, 70, 9)),
    ];
    for &(jobs, shapes, expected) in table {
        for &shape in shapes {
            assert_eq!(run(shape, jobs), expected, "{shape:?}, {jobs:?}");
        }
    }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run(shape: Loop, jobs: Jobs) -> Outcome {
    let (health, shutdown) = running();
    let shutdown = shutdown.install().unwrap();
    let unfinished = Arc::new(AtomicU32::new(0));
    let source = source(jobs, Arc::clone(&unfinished));
    let work = |worker| async move {
        match shape {
            Loop::Channel => channel(worker, source).await,
            Loop::Backoff => backoff(worker, source).await,
            Loop::Select => select(worker, source).await,
            Loop::Concurrent => concurrent(worker, source).await,
            Loop::Spawned => spawned(worker, source).await,
        }
    };
    shutdown.spawn_worker("jobs", MINUTE, work).unwrap();
    let mut minutes = 0;
    let mut degraded = 0;
    while minutes < 60 && timeout(MINUTE, shutdown.announced()).await.is_err() {
        minutes += 1;
        let status = health.check_state("jobs").unwrap().status();
        degraded += u32::from(status == CheckStatus::Degraded);
    }
    shutdown.request("a test");
    let exit_code = shutdown.run().await.exit_code();
    (
        minutes,
        degraded,
        exit_code,
        unfinished.load(Ordering::Relaxed),
    )
}

struct Job {
    kind: Jobs,
    number: u32,
    unfinished: Arc<AtomicU32>,
}

impl Job {
    async fn run(self) -> Result<(), BoxError> {
        if matches!(
            (self.kind, self.number),
            (Jobs::AllHang, _) | (Jobs::OneHangs, 3)
        ) {
            pending::<()>().await;
        }
        sleep(secs(5) / 2).await;
        self.unfinished.fetch_sub(1, Ordering::Relaxed);
        match self.kind {
            // Skips the panic hook, which would print thousands of messages.
            Jobs::Panicking => std::panic::resume_unwind(Box::new("a test")),
            Jobs::Failing => Err("refused".into()),
            _ => Ok(()),
        }
    }
}

type Source = BoxStream<'static, Job>;

/// Yields a job each second.
fn source(kind: Jobs, unfinished: Arc<AtomicU32>) -> Source {
    let count = if kind == Jobs::Quiet { 20 } else { u32::MAX };
    let jobs = stream::iter(0..count).then(move |number| {
        let unfinished = Arc::clone(&unfinished);
        async move {
            sleep(secs(1)).await;
            unfinished.fetch_add(1, Ordering::Relaxed);
            Job {
                kind,
                number,
                unfinished,
            }
        }
    });
    jobs.chain(stream::pending()).boxed()
}

async fn channel(worker: Worker, source: Source) {
    let (sender, mut queue) = mpsc::channel(1);
    let source = source.take_until(worker.stopped());
    tokio::spawn(async move {
        let mut source = pin!(source);
        while let Some(job) = source.next().await {
            if sender.send(job).await.is_err() {
                break;
            }
        }
    });
    while let Some(job) = queue.recv().await {
        let _ = worker.attempt("run a job", job.run()).await;
    }
}

async fn backoff(worker: Worker, mut source: Source) {
    let mut pause = secs(1);
    while let Some(Some(job)) = worker.until_stopped(source.next()).await {
        if worker.attempt("run a job", job.run()).await.is_err() {
            pause = (pause * 2).min(MINUTE * 15);
            tokio::select! {
                () = sleep(pause) => {}
                () = worker.stopped() => {}
            }
        }
    }
}

async fn select(worker: Worker, mut source: Source) {
    let mut sweep = interval(MINUTE * 30);
    loop {
        tokio::select! {
            () = worker.stopped() => break,
            _ = sweep.tick() => drop(worker.attempt("sweep", async {}).await),
            Some(job) = source.next() => drop(worker.attempt("run a job", job.run()).await),
        }
    }
}

async fn concurrent(worker: Worker, source: Source) {
    let run = async |job: Job| _ = worker.attempt("run a job", job.run()).await;
    let source = source.take_until(worker.stopped());
    source.for_each_concurrent(8, run).await;
}

async fn spawned(worker: Worker, mut source: Source) {
    let slots = Arc::new(Semaphore::new(8));
    while let Some(Some(job)) = worker.until_stopped(source.next()).await {
        let slot = Arc::clone(&slots).acquire_owned().await;
        let worker = worker.clone();
        tokio::spawn(async move {
            let _ = worker.attempt("run a job", job.run()).await;
            drop(slot);
        });
    }
}
