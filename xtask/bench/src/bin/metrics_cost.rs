//! Prints the CPU time of `/metrics` in milliseconds, for 1,000 checks that have full histories and
//! new results.
#![allow(clippy::print_stdout, reason = "it prints its result")]

use std::time::Duration;

use anyhow::{Result, ensure};
use health_bench::cpu_time_of;
use health_core::{CheckExt, Health, check_fn};
use health_http::HealthService;
use hyper::{Request, StatusCode};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_millis(100);
const RESPONSES: u32 = 30;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let health = Health::new();
    for number in 0..1_000 {
        let check = check_fn(format!("check-{number:05}"), |_| async { true });
        health.register(check.interval(INTERVAL))?;
    }
    health.start()?;
    // A history has 100 results.
    sleep(INTERVAL * 110).await;

    let service = HealthService::builder(&health).details().build();
    let request = Request::get("/metrics").header("host", "bench").body(())?;
    let mut total = Duration::ZERO;
    for _ in 0..RESPONSES {
        sleep(INTERVAL).await;
        let (status, time) = cpu_time_of(|| service.respond(&request).status());
        ensure!(status == StatusCode::OK, "/metrics responded with {status}");
        total += time;
    }
    println!("{}", (total / RESPONSES).as_secs_f64() * 1e3);
    Ok(())
}
