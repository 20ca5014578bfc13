//! By how much a process outlives its shutdown deadline if all threads of its runtime are blocked.

use std::time::Duration;

use anyhow::{Result, ensure};
use rustix::process::Signal;

use crate::budgets::DEADLINE;
use crate::build;
use crate::client;
use crate::clock::{milliseconds, now, wait_for};
use crate::server::Server;
use crate::statistics::{median, percentile};
use crate::table::Table;

const ROUNDS: usize = 20;
const FLAGS: [&str; 7] = [
    "--health",
    "127.0.0.1:0",
    "--block-runtime",
    "--drain-delay",
    "0",
    "--deadline",
    "1s",
];
/// The exit code after a missed deadline.
const MISSED: i32 = 124;

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::fixture("graceful")?;
    let mut times = Vec::new();
    for _ in 0..ROUNDS {
        let mut server = Server::start_example(&program, &FLAGS)?;
        wait_for("a response", || client::get(server.address, "/").ok())?;
        let begin = now();
        let status = server.end(Signal::TERM)?;
        let overshoot = begin.elapsed().saturating_sub(Duration::from_secs(1));
        ensure!(status.code() == Some(MISSED), "ended with {status}");
        times.push(milliseconds(overshoot));
    }
    let details = format!("median {:.1} ms of {ROUNDS}", median(&times));
    table.add(DEADLINE, percentile(&times, 100), &details);
    Ok(())
}
