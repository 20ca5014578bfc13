//! The time from SIGTERM until readiness fails, for a prober that sends one request after the
//! other.

use anyhow::Result;
use rustix::process::Signal;

use crate::budgets::SIGTERM;
use crate::build;
use crate::client::Connection;
use crate::clock::{milliseconds, now, wait_for};
use crate::server::Server;
use crate::statistics::{median, percentile};
use crate::table::Table;

const ROUNDS: usize = 200;

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::example("health-examples", "node")?;
    for (case, flags) in [
        ("own thread", &["--checks", "50", "--own-thread"][..]),
        ("multi-thread", &["--checks", "50"]),
    ] {
        let mut times = Vec::new();
        for _ in 0..ROUNDS {
            let node = Server::start_example(&program, flags)?;
            let mut connection = Connection::open(node.address)?;
            let mut status = || connection.get("/ready").map(|response| response.status);
            wait_for("readiness", || (status().ok()? == 200).then_some(()))?;
            let begin = now();
            node.signal(Signal::TERM)?;
            while status()? != 503 {}
            times.push(milliseconds(begin.elapsed()));
        }
        let details = format!("{case}; median {:.2} ms of {ROUNDS}", median(&times));
        table.add(SIGTERM, percentile(&times, 99), &details);
    }
    Ok(())
}
