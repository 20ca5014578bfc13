//! Starts the examples, probes them, and stops them with SIGTERM.

use std::time::Duration;

use anyhow::{Context, Result};
use xshell::{Cmd, Shell, cmd};

use crate::clock::retry;
use crate::example::{Example, await_ok, expect_ok};
use crate::workspace;

/// The examples that serve health, with arguments that select a free port.
const EXAMPLES: &[(&str, &[&str])] = &[
    (
        "node",
        &["--listen", "127.0.0.1:0", "--grpc", "127.0.0.1:0"],
    ),
    ("health_server", &["127.0.0.1:0"]),
    ("axum_service", &["--listen", "127.0.0.1:0"]),
    ("replication_lag", &["127.0.0.1:0"]),
];
/// The paths that must respond with 200 once the example is ready.
const PATHS: &[&str] = &["/live", "/startup", "/health", "/health/checks"];
/// The time limit for each of starting, becoming ready and ending.
const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) fn run(sh: &Shell) -> Result<()> {
    // The same build as in the `build` step.
    cmd!(sh, "cargo build --workspace --examples --all-features").run()?;
    let folder = workspace::target(sh)?.join("debug/examples");
    for &(name, arguments) in EXAMPLES {
        smoke(sh, cmd!(sh, "{folder}/{name} {arguments...}")).context(name)?;
    }
    // It exits by itself.
    Ok(cmd!(sh, "{folder}/cluster_demo").run()?)
}

fn smoke(sh: &Shell, command: Cmd<'_>) -> Result<()> {
    let mut example = Example::start(sh, command)?;
    let address = retry(TIMEOUT, || example.address("listening on"))?;
    await_ok(&address, "/ready", TIMEOUT)?;
    for path in PATHS {
        expect_ok(&address, path)?;
    }
    example.terminate(sh)?;
    example.await_success(TIMEOUT)
}
