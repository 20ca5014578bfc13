//! Measures `health-core` and `health-http` within the process. It prints the CPU time of one unit in nanoseconds.
//!
//! `core_costs render | check-run CHECKS | metrics`
#![allow(clippy::print_stdout, reason = "it prints its result")]

use std::error::Error;
use std::future::ready;
use std::hint::black_box;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use clap::Parser;
use health_bench::{nanoseconds_per_unit, own_cpu_time};
use health_core::{CheckExt, Health, Outcome, check_fn};
use health_http::HealthService;
use hyper::{Request, StatusCode};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The number of results that a check keeps. Memory is allocated until there are as many.
const HISTORY: u32 = 100;

#[derive(Parser)]
enum Cost {
    Render,
    CheckRun { checks: u32 },
    Metrics,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let nanoseconds = match Cost::parse() {
        Cost::Render => render().await?,
        Cost::CheckRun { checks } => check_run(checks).await?,
        Cost::Metrics => metrics().await?,
    };
    println!("{nanoseconds}");
    Ok(())
}

/// Trivial checks that count their runs.
struct Checks {
    health: Health,
    count: u32,
    runs: Arc<AtomicU32>,
}

impl Checks {
    /// Starts the checks, and waits until each has run `rounds` times.
    async fn start(count: u32, interval: Duration, rounds: u32) -> Result<Self> {
        let (health, runs) = (Health::new(), Arc::new(AtomicU32::new(0)));
        for number in 0..count {
            let runs = Arc::clone(&runs);
            let check = move |_| {
                runs.fetch_add(1, Ordering::Relaxed);
                ready(Outcome::healthy())
            };
            health.register(check_fn(format!("check-{number:05}"), check).interval(interval))?;
        }
        health.start()?;
        let checks = Self {
            health,
            count,
            runs,
        };
        checks.wait_for_runs(count * rounds).await;
        Ok(checks)
    }

    /// Waits for further runs, and returns their number.
    async fn wait_for_runs(&self, count: u32) -> u32 {
        let before = self.runs.load(Ordering::Relaxed);
        loop {
            let runs = self.runs.load(Ordering::Relaxed) - before;
            if runs >= count {
                return runs;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

/// Renders the report of 1,000 checks after one of them has a new result. The unit is a check in the report.
async fn render() -> Result<f64> {
    const RENDERINGS: u32 = 300;
    let checks = Checks::start(1_000, Duration::from_hours(1), 1).await?;
    let service = HealthService::builder(&checks.health).details().build();
    let request = Request::get("/health").header("host", "bench").body(())?;
    service.answer(&request);
    let mut spent = Duration::ZERO;
    for _ in 0..RENDERINGS {
        checks.health.run_now("check-00000").await?;
        let before = own_cpu_time();
        black_box(service.answer(&request));
        spent += own_cpu_time().saturating_sub(before);
    }
    Ok(nanoseconds_per_unit(spent, RENDERINGS * checks.count))
}

/// Runs checks 100,000 times a second. The unit is a run.
async fn check_run(count: u32) -> Result<f64> {
    let interval = Duration::from_micros(10) * count;
    let checks = Checks::start(count, interval, HISTORY + 10).await?;
    let before = own_cpu_time();
    let runs = checks.wait_for_runs(200_000).await;
    Ok(nanoseconds_per_unit(
        own_cpu_time().saturating_sub(before),
        runs,
    ))
}

/// Serves `/metrics` of 1,000 checks, which all have new results each time. The unit is a response.
async fn metrics() -> Result<f64> {
    const RESPONSES: u32 = 30;
    let checks = Checks::start(1_000, Duration::from_millis(100), HISTORY + 10).await?;
    let service = HealthService::builder(&checks.health).details().build();
    let request = Request::get("/metrics").header("host", "bench").body(())?;
    if service.answer(&request).status() != StatusCode::OK {
        return Err("build with the feature `metrics`".into());
    }
    let mut spent = Duration::ZERO;
    for _ in 0..RESPONSES {
        checks.wait_for_runs(checks.count).await;
        let before = own_cpu_time();
        black_box(service.answer(&request));
        spent += own_cpu_time().saturating_sub(before);
    }
    Ok(nanoseconds_per_unit(spent, RESPONSES))
}
