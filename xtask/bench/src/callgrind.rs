//! Counts the instructions of a request with callgrind. Other work on the machine does not change them.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tempfile::NamedTempFile;

use crate::client::{self, Connection};
use crate::server::Server;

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
    // The difference of two runs does not contain the start and the end of the server.
    let (few, many) = match connections {
        Connections::KeepAlive => (500, 5_500),
        Connections::Fresh => (300, 2_300),
    };
    let total = |requests| total(server, arguments, path, connections, requests);
    Ok((total(many)? - total(few)?) / f64::from(many - few))
}

fn total(
    server: &Path,
    arguments: &[&str],
    path: &str,
    connections: Connections,
    requests: u32,
) -> Result<f64> {
    let profile = NamedTempFile::new()?;
    let mut command = Command::new("valgrind");
    command
        .args(["--tool=callgrind", "--quiet", "--fair-sched=yes"])
        .arg(format!("--callgrind-out-file={}", profile.path().display()))
        .arg(server)
        .args(arguments);
    let mut server = Server::start(&mut command)?;
    let mut kept = match connections {
        Connections::KeepAlive => Some(Connection::open(server.address)?),
        Connections::Fresh => None,
    };
    for _ in 0..requests {
        let response = match &mut kept {
            Some(connection) => connection.get(path)?,
            None => client::get(server.address, path)?,
        };
        ensure!(response.status == 200, "{path}: {}", response.status);
    }
    drop(kept);
    server.end(Signal::TERM)?;
    let profile = std::fs::read_to_string(profile.path())?;
    let mut lines = profile.lines();
    let total = lines.find_map(|line| line.strip_prefix("totals: "));
    Ok(total.context("no total in the profile")?.trim().parse()?)
}
