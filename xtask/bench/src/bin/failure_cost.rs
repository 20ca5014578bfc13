//! Prints the CPU time in milliseconds for one failure of each of 1,000 critical reporters.
#![allow(clippy::print_stdout, reason = "it prints its result")]

use anyhow::{Result, ensure};
use health_bench::cpu_time_of;
use health_core::{Health, Probe, Reporter, ReporterSpec};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let health = Health::new();
    let specs = (0..1_000).map(|number| ReporterSpec::new(format!("check-{number:05}")));
    let reporters = specs.map(|spec| health.register_reporter(spec.critical()));
    let reporters: Vec<_> = reporters.collect::<Result<_, _>>()?;
    health.start()?;
    reporters.iter().for_each(Reporter::set_healthy);
    let fail = |reporter: &Reporter| reporter.set_unhealthy("connection refused");
    let ((), time) = cpu_time_of(|| reporters.iter().for_each(fail));
    ensure!(!health.verdict(Probe::Ready).passing, "the node is ready");
    println!("{}", time.as_secs_f64() * 1e3);
    Ok(())
}
