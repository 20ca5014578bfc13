//! Compares a hand-written endpoint, healthkit and this toolkit. Each has its defaults and the same
//! check of 2 ms.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::thread::{scope, sleep};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::budgets::{
    FAILURE_TO_503, HANG_TO_503, PEER_HANG_TO_503, PROBE_QUERIES, PROBE_RATE, PROBE_RATIO,
    SLOWEST_PROBE,
};
use crate::build;
use crate::client::{self, TIMEOUT};
use crate::clock::{milliseconds, now, wait_for};
use crate::server::Server;
use crate::statistics::{median, range};
use crate::table::Table;

const SERVICES: [&str; 3] = ["hand-written", "healthkit", "ours"];
/// How many floods of 1 s each service gets.
const FLOODS: usize = 10;
const PROBE_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = &build::program("peer_service")?;
    for name in SERVICES {
        table.attempt(name, || flood(table, program, name));
    }
    scope(|threads| {
        for name in SERVICES {
            threads.spawn(move || table.attempt(name, || outages(table, program, name)));
        }
    });
    Ok(())
}

fn start(program: &Path, name: &str) -> Result<Server> {
    let service = Server::start(Command::new(program).arg(name))?;
    let status = || Some(client::get(service.address, "/readyz").ok()?.status);
    wait_for("readiness", || status().filter(|status| *status == 200))?;
    Ok(service)
}

fn queries(address: SocketAddr) -> Result<u32> {
    Ok(String::from_utf8(client::get(address, "/queries")?.body)?.parse()?)
}

/// Floods `/readyz` with wrk for 1 s, and returns the requests per second.
fn request_rate(service: &Server) -> Result<f64> {
    let url = format!("http://{}/readyz", service.address);
    let arguments = ["--threads=1", "--connections=32", "--duration=1s", &url];
    let output = Command::new("wrk").args(arguments).output();
    let report = String::from_utf8(output.context("cannot run wrk")?.stdout)?;
    let has_failures = report.contains("Non-2xx") || report.contains("Socket errors");
    ensure!(!has_failures, "a probe failed: {report}");
    let mut lines = report.lines();
    let rate = lines.find_map(|line| line.strip_prefix("Requests/sec:"));
    Ok(rate.context("wrk reported no rate")?.trim().parse()?)
}

/// Floods the service and a constant response in turn, so that both meet the same machine.
fn flood(table: &Table, program: &Path, name: &str) -> Result<()> {
    let constant = start(program, "constant")?;
    let service = start(program, name)?;
    let mut rates = Vec::new();
    let mut ratios = Vec::new();
    let mut caused = 0;
    for _ in 0..FLOODS {
        let limit = request_rate(&constant)?;
        let before = queries(service.address)?;
        let rate = request_rate(&service)?;
        caused += queries(service.address)? - before;
        rates.push(rate);
        ratios.push(rate / limit);
    }

    table.add(PROBE_RATE, median(&rates), name);
    let details = format!("{name}; {}", range(&ratios));
    table.add(PROBE_RATIO, median(&ratios), &details);
    table.add(PROBE_QUERIES, caused.into(), name);
    Ok(())
}

fn outages(table: &Table, program: &Path, name: &str) -> Result<()> {
    let (until_503, _) = outage(&start(program, name)?, "/fail")?;
    table.add(FAILURE_TO_503, until_503, name);

    let (until_503, slowest) = outage(&start(program, name)?, "/hang")?;
    let figure = if name == "ours" {
        HANG_TO_503
    } else {
        PEER_HANG_TO_503
    };
    let details = if slowest.is_finite() {
        name.to_owned()
    } else {
        format!("{name}; no response within {TIMEOUT:?}")
    };
    table.add(figure, until_503, &details);
    table.add(SLOWEST_PROBE, slowest, &details);
    Ok(())
}

/// Breaks the database by a request to `fault`, and probes until the response is 503. Returns that
/// time and the time of the slowest probe, in milliseconds. Both are infinite if a probe times out.
fn outage(service: &Server, fault: &str) -> Result<(f64, f64)> {
    let address = service.address;
    // The outage begins right after a query. That is the worst moment for a check that runs at an
    // interval.
    let before = queries(address)?;
    wait_for("a query", || {
        client::get(address, "/readyz").ok()?;
        queries(address).ok().filter(|count| *count > before)
    })?;
    client::get(address, fault)?;

    let (begin, mut slowest) = (now(), Duration::ZERO);
    while begin.elapsed() < TIMEOUT {
        let sent = now();
        let status = client::get(address, "/readyz").map(|response| response.status);
        slowest = slowest.max(sent.elapsed());
        match status {
            Ok(503) => return Ok((milliseconds(begin.elapsed()), milliseconds(slowest))),
            Ok(_) => sleep(PROBE_INTERVAL),
            Err(_) if slowest >= TIMEOUT => return Ok((f64::INFINITY, f64::INFINITY)),
            Err(error) => return Err(error),
        }
    }
    bail!("the service is still ready after {TIMEOUT:?}")
}
