//! Counts the instructions of a request with callgrind. Other work on the machine does not change
//! them.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::build;
use crate::client::{self, Connection};
use crate::server::Server;

/// The engine scans all checks when the timeouts of their first runs pass, 5 s after the start.
const SETTLE_TIME: Duration = Duration::from_secs(10);
pub(crate) const REQUESTS: u32 = 3_000;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Connections {
    /// One for all requests.
    KeepAlive,
    /// One for each request.
    Fresh,
}

/// The instructions that a server executes for a request to `path`, in user space.
pub(crate) fn instructions(
    server: &Path,
    arguments: &[&str],
    path: &str,
    connections: Connections,
) -> Result<f64> {
    let mut kept = None;
    count(server, arguments, REQUESTS, |address, requests| {
        if matches!(connections, Connections::KeepAlive) && kept.is_none() {
            kept = Some(Connection::open(address)?);
        }
        for _ in 0..requests {
            let response = match &mut kept {
                Some(connection) => connection.get(path)?,
                None => client::get(address, path)?,
            };
            ensure!(response.status == 200, "{path}: {}", response.status);
        }
        Ok(())
    })
}

/// The instructions that a server executes for one of `units`, such as requests or megabytes.
/// `send` causes the given number of them.
pub(crate) fn count(
    server: &Path,
    arguments: &[&str],
    units: u32,
    mut send: impl FnMut(SocketAddr, u32) -> Result<()>,
) -> Result<f64> {
    let directory = tempfile::tempdir()?;
    let profile = directory.path().join("profile");
    let mut command = Command::new("valgrind");
    command
        .args(["--tool=callgrind", "--quiet", "--fair-sched=yes"])
        .arg(format!("--callgrind-out-file={}", profile.display()))
        .arg(server)
        .args(arguments);
    let server = Server::start(&mut command)?;
    sleep(SETTLE_TIME);

    let pid = format!("--pid={}", server.pid());
    let control = |action: &str| build::run(Command::new("vgdb").args([&pid, action]));
    // The start of the server is not counted.
    send(server.address, units / 6)?;
    control("zero")?;
    send(server.address, units)?;
    control("dump")?;

    let profile = std::fs::read_to_string(profile.with_extension("1"))?;
    let mut lines = profile.lines();
    let total = lines.find_map(|line| line.strip_prefix("totals: "));
    let total: f64 = total.context("no total in the profile")?.trim().parse()?;
    Ok(total / f64::from(units))
}
