//! How long a probe on a new connection waits while handlers fill the runtime, compared with plain
//! axum.

use std::net::SocketAddr;
use std::process::Command;
use std::thread::{scope, sleep};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::budgets::BUSY_PROBE;
use crate::build;
use crate::client::Connection;
use crate::clock::{milliseconds, now};
use crate::server::Server;
use crate::statistics::{median, percentile};
use crate::table::Table;

const CLIENTS: usize = 120;
const WARM_UP: Duration = Duration::from_secs(4);
const PROBES: usize = 160;
const PROBE_INTERVAL: Duration = Duration::from_millis(730);
const KUBELET_TIMEOUT_MS: f64 = 1_000.0;

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::program_with("busy_service", "shutdown")?;
    for (case, flag) in [("plain axum", Some("--plain")), ("serve", None)] {
        let waits = probe_under_load(Server::start(Command::new(&program).args(flag))?)?;
        let longest = percentile(&waits, 100);
        let late = waits
            .iter()
            .filter(|wait| **wait > KUBELET_TIMEOUT_MS)
            .count();
        let details = format!("{case}; longest {longest:.0} ms, {late} of {PROBES} over 1 s");
        table.add(BUSY_PROBE, median(&waits), &details);
    }
    Ok(())
}

/// Returns the wait of each probe in milliseconds.
fn probe_under_load(server: Server) -> Result<Vec<f64>> {
    let address = server.address;
    scope(|threads| {
        // Dropping the server ends the clients, for which the scope waits.
        let _server = server;
        for _ in 0..CLIENTS {
            let mut client = Connection::open(address)?;
            threads.spawn(move || while client.get("/work").is_ok() {});
        }
        sleep(WARM_UP);
        let mut probes = Vec::new();
        for _ in 0..PROBES {
            probes.push(threads.spawn(move || probe(address)));
            sleep(PROBE_INTERVAL);
        }
        probes
            .into_iter()
            .map(|probe| probe.join().ok().context("a probe panicked")?)
            .collect()
    })
}

fn probe(address: SocketAddr) -> Result<f64> {
    let start = now();
    Connection::open(address)?.get("/livez")?;
    Ok(milliseconds(start.elapsed()))
}
