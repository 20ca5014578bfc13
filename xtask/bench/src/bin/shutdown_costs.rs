//! Measures a shutdown with 10,000 steps that end at once, or the same with `tokio-graceful-shutdown`. It prints the
//! nanoseconds from the request to the end of each of 5 shutdowns.
//!
//! `shutdown_costs closures|tasks|peer current-thread|multi-thread`
#![allow(clippy::print_stdout, reason = "it prints its result")]
#![allow(
    clippy::disallowed_methods,
    reason = "it reads the clock, and owns its tasks"
)]

use std::convert::Infallible;
use std::error::Error;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum};
use health_core::Health;
use health_shutdown::{Phase, Shutdown, Step};
use tokio::runtime::Builder;
use tokio_graceful_shutdown::{SubsystemBuilder, SubsystemHandle, Toplevel};
use tokio_util::sync::CancellationToken;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const STEPS: usize = 10_000;
const SHUTDOWNS: usize = 5;
/// No shutdown takes so long.
const DEADLINE: Duration = Duration::from_secs(25);

#[derive(Parser)]
struct Arguments {
    steps: Steps,
    runtime: Runtime,
}

#[derive(Clone, ValueEnum)]
enum Steps {
    Closures,
    Tasks,
    Peer,
}

#[derive(Clone, ValueEnum)]
enum Runtime {
    CurrentThread,
    MultiThread,
}

fn main() -> Result<()> {
    let Arguments { steps, runtime } = Arguments::parse();
    let mut runtime = match runtime {
        Runtime::CurrentThread => Builder::new_current_thread(),
        Runtime::MultiThread => Builder::new_multi_thread(),
    };
    let runtime = runtime.worker_threads(2).enable_all().build()?;
    for _ in 0..SHUTDOWNS {
        let time = match steps {
            Steps::Closures => runtime.block_on(closures())?,
            Steps::Tasks => runtime.block_on(tasks())?,
            Steps::Peer => runtime.block_on(peer())?,
        };
        println!("{}", time.as_nanos());
    }
    Ok(())
}

/// Each step is a closure.
async fn closures() -> Result<Duration> {
    let shutdown = install()?;
    for number in 0..STEPS {
        shutdown.add_step(Phase::StopServices, Step::new(name(number), |_| async {}))?;
    }
    let end = shutdown.run();
    let (report, time) = measure(end, async {}, || shutdown.request("bench")).await;
    ensure(report.exit_code() == 0 && report.steps.len() == STEPS)?;
    Ok(time)
}

/// Each step is a task that waits for its token.
async fn tasks() -> Result<Duration> {
    let shutdown = install()?;
    let started = Arc::new(AtomicUsize::new(0));
    for number in 0..STEPS {
        let (token, started) = (CancellationToken::new(), Arc::clone(&started));
        let cancelled = token.clone().cancelled_owned();
        let task = tokio::spawn(async move {
            started.fetch_add(1, Ordering::Relaxed);
            cancelled.await;
        });
        shutdown.add_step(Phase::StopServices, Step::task(name(number), token, task))?;
    }
    let end = shutdown.run();
    let request = || shutdown.request("bench");
    let (report, time) = measure(end, wait_for_all(&started), request).await;
    ensure(report.exit_code() == 0 && report.steps.len() == STEPS)?;
    Ok(time)
}

fn install() -> Result<Shutdown> {
    let health = Health::new();
    health.start()?;
    let shutdown = Shutdown::builder(&health).signals(None).watchdog(false);
    Ok(shutdown
        .print_report(false)
        .deadline(DEADLINE)
        .drain_delay(Duration::ZERO)
        .install()?)
}

/// Each step is a subsystem of `tokio-graceful-shutdown`.
async fn peer() -> Result<Duration> {
    let (token, started) = (CancellationToken::new(), Arc::new(AtomicUsize::new(0)));
    let count = Arc::clone(&started);
    let start = async move |top: &mut SubsystemHandle| {
        for number in 0..STEPS {
            let count = Arc::clone(&count);
            let subsystem = async move |own: &mut SubsystemHandle| {
                count.fetch_add(1, Ordering::Relaxed);
                own.on_shutdown_requested().await;
                Ok::<_, Infallible>(())
            };
            top.start(SubsystemBuilder::new(name(number), subsystem));
        }
    };
    let top: Toplevel = Toplevel::new_with_shutdown_token(start, token.clone());
    let end = top.handle_shutdown_requests(DEADLINE);
    let (result, time) = measure(end, wait_for_all(&started), || token.cancel()).await;
    ensure(result.is_ok())?;
    Ok(time)
}

fn name(number: usize) -> String {
    format!("step-{number:05}")
}

async fn wait_for_all(started: &AtomicUsize) {
    while started.load(Ordering::Relaxed) < STEPS {
        tokio::task::yield_now().await;
    }
}

/// Requests the shutdown that `end` waits for, and measures the time until it is complete.
async fn measure<T>(
    end: impl Future<Output = T>,
    started: impl Future,
    request: impl FnOnce(),
) -> (T, Duration) {
    let mut end = pin!(end);
    // As in a service, `end` is polled before the request.
    poll_fn(|cx| Poll::Ready(end.as_mut().poll(cx).is_ready())).await;
    started.await;
    let begin = Instant::now();
    request();
    (end.await, begin.elapsed())
}

fn ensure(succeeded: bool) -> Result<()> {
    succeeded
        .then_some(())
        .ok_or_else(|| "a step failed".into())
}
