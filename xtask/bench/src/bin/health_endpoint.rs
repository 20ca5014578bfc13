//! A `HealthServer` with trivial checks.
//!
//! `health_endpoint [--runtime own-thread|current-thread|multi-thread] [--checks N] [--interval SECONDS]`
#![allow(clippy::print_stdout, reason = "it prints its address")]

use std::error::Error;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use health_core::{Health, Outcome, Probe, check_fn};
use health_http::HealthServer;
use health_http::server::StallLimits;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

struct Flags {
    runtime: String,
    checks: usize,
    /// The default is longer than a measurement, so that each check runs once, before it.
    interval: Duration,
}

fn main() -> Result<(), Box<dyn Error>> {
    let flags = parse(lexopt::Parser::from_env())?;
    let mut runtime = match flags.runtime.as_str() {
        "own-thread" | "current-thread" => Builder::new_current_thread(),
        "multi-thread" => Builder::new_multi_thread(),
        other => return Err(format!("--runtime: unknown runtime `{other}`").into()),
    };
    let runtime = runtime.worker_threads(2).enable_all().build()?;
    runtime.block_on(serve(&flags))
}

fn parse(mut parser: lexopt::Parser) -> Result<Flags, lexopt::Error> {
    use lexopt::prelude::{Long, ValueExt};
    let mut flags = Flags {
        runtime: "own-thread".to_owned(),
        checks: 0,
        interval: Duration::from_hours(1),
    };
    while let Some(argument) = parser.next()? {
        match argument {
            Long("runtime") => flags.runtime = parser.value()?.string()?,
            Long("checks") => flags.checks = parser.value()?.parse()?,
            Long("interval") => flags.interval = Duration::from_secs(parser.value()?.parse()?),
            other => return Err(other.unexpected()),
        }
    }
    Ok(flags)
}

async fn serve(flags: &Flags) -> Result<(), Box<dyn Error>> {
    let mut sigterm = signal(SignalKind::terminate())?;
    let health = Health::builder().node_id("bench").version("1.0.0").build();
    let runs = Arc::new(AtomicUsize::new(0));
    for number in 0..flags.checks {
        let runs = Arc::clone(&runs);
        let check = move |_| {
            runs.fetch_add(1, Ordering::Relaxed);
            ready(Outcome::healthy())
        };
        health.register(check_fn(format!("check-{number:05}"), check).interval(flags.interval))?;
    }
    health.start()?;
    while runs.load(Ordering::Relaxed) < flags.checks || !health.verdict(Probe::Ready).passing {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let mut server = HealthServer::builder(&health);
    if flags.runtime == "own-thread" {
        server = server.own_thread(StallLimits::default());
    }
    let server = server.bind("127.0.0.1:0")?.serve()?;
    println!("listening on http://{}", server.local_addr());
    sigterm.recv().await;
    server.close().await;
    health.stop().await;
    Ok(())
}
