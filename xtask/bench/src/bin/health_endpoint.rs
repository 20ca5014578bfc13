//! A `HealthServer` with trivial checks.
#![allow(clippy::print_stdout, reason = "it prints its address")]

use std::error::Error;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use clap::{Parser, ValueEnum};
use health_core::{CheckExt, Health, Outcome, Probe, check_fn};
use health_http::HealthServer;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

#[derive(Parser)]
struct Flags {
    #[arg(long, default_value = "own-thread")]
    runtime: Runtime,
    #[arg(long, default_value_t = 0)]
    checks: usize,
    /// In seconds. The default is longer than a measurement, so that each check runs once, before
    /// it.
    #[arg(long, default_value_t = 3600)]
    interval: u64,
}

#[derive(Clone, PartialEq, ValueEnum)]
#[expect(clippy::enum_variant_names, reason = "the values of the flag")]
enum Runtime {
    OwnThread,
    CurrentThread,
    MultiThread,
}

fn main() -> Result<(), Box<dyn Error>> {
    let flags = Flags::parse();
    let mut runtime = match flags.runtime {
        Runtime::OwnThread | Runtime::CurrentThread => Builder::new_current_thread(),
        Runtime::MultiThread => Builder::new_multi_thread(),
    };
    let runtime = runtime.worker_threads(2).enable_all().build()?;
    runtime.block_on(serve(&flags))
}

async fn serve(flags: &Flags) -> Result<(), Box<dyn Error>> {
    let mut sigterm = signal(SignalKind::terminate())?;
    let health = Health::builder().node_id("bench").version("1.0.0").build();
    let runs = Arc::new(AtomicUsize::new(0));
    let interval = Duration::from_secs(flags.interval);
    for number in 0..flags.checks {
        let runs = Arc::clone(&runs);
        let check = move |_| {
            runs.fetch_add(1, Ordering::Relaxed);
            ready(Outcome::healthy())
        };
        health.register(check_fn(format!("check-{number:05}"), check).interval(interval))?;
    }
    health.start()?;
    while runs.load(Ordering::Relaxed) < flags.checks || !health.verdict(Probe::Ready).passing {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let mut server = HealthServer::builder(&health);
    if flags.runtime == Runtime::OwnThread {
        server = server.own_thread();
    }
    let server = server.bind("127.0.0.1:0")?.serve()?;
    println!("listening on http://{}", server.local_addr());
    sigterm.recv().await;
    server.close().await;
    health.stop().await;
    Ok(())
}
