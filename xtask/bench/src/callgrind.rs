//! Counts the instructions of a request with callgrind. Other work on the machine does not change
//! them.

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
const WARM_UP: u32 = 500;
const REQUESTS: u32 = 3_000;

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
    let mut kept = match connections {
        Connections::KeepAlive => Some(Connection::open(server.address)?),
        Connections::Fresh => None,
    };
    let mut send = |requests| {
        for _ in 0..requests {
            let response = match &mut kept {
                Some(connection) => connection.get(path)?,
                None => client::get(server.address, path)?,
            };
            ensure!(response.status == 200, "{path}: {}", response.status);
        }
        Ok(())
    };
    let pid = format!("--pid={}", server.pid());
    let control = |action: &str| build::run(Command::new("vgdb").args([&pid, action]));
    // The start of the server is not counted.
    send(WARM_UP)?;
    control("zero")?;
    send(REQUESTS)?;
    control("dump")?;

    let profile = std::fs::read_to_string(profile.with_extension("1"))?;
    let mut lines = profile.lines();
    let total = lines.find_map(|line| line.strip_prefix("totals: "));
    let total: f64 = total.context("no total in the profile")?.trim().parse()?;
    Ok(total / f64::from(REQUESTS))
}
