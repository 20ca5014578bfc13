//! Starts the examples, probes them, and stops them with SIGTERM.

use std::fs::{self, File};
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xshell::{Cmd, Shell, TempDir, cmd};

use crate::clock::retry;
use crate::http::Client;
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
    // The same build as in the step `build`.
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
    let address = retry(TIMEOUT, || example.address())?;
    await_ok(&address, "/ready", TIMEOUT)?;
    for path in PATHS {
        expect_ok(&address, path)?;
    }
    // The builtin of the shell: not every machine has the program `kill`.
    let kill = format!("kill -TERM {}", example.child.id());
    cmd!(sh, "sh -c {kill}").run()?;
    let status = retry(TIMEOUT, || example.child.try_wait()?.context("still runs"))?;
    ensure!(status.success(), "SIGTERM ended it with {status}, not 0");
    println!("SIGTERM: exit code 0");
    Ok(())
}

/// Waits until `address` responds with 200 to `GET path`.
pub(super) fn await_ok(address: &str, path: &str, timeout: Duration) -> Result<()> {
    retry(timeout, || expect_ok(address, path))
}

fn expect_ok(address: &str, path: &str) -> Result<()> {
    let response = Client::new(address.parse()?).get(path);
    response.with_context(|| format!("GET {path}"))?;
    println!("GET {path}: 200");
    Ok(())
}

/// A running example. Dropping it kills the process.
pub(super) struct Example {
    child: Child,
    output: TempDir,
}

impl Example {
    pub(super) fn start(sh: &Shell, command: Cmd<'_>) -> Result<Self> {
        println!("$ {command}");
        let output = sh.create_temp_dir()?;
        let stdout = File::create(output.path().join("stdout"))?;
        let child = Command::from(command).stdout(stdout).spawn()?;
        Ok(Self { child, output })
    }

    /// The address that the example prints when it accepts connections.
    fn address(&self) -> Result<String> {
        let stdout = fs::read_to_string(self.output.path().join("stdout"))?;
        let (address, _) = stdout
            .split_once("listening on http://")
            .and_then(|(_, rest)| rest.split_once(['/', ' ', '\n']))
            .context("no line `listening on http://ADDR` on its standard output")?;
        Ok(address.to_owned())
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        // Both fail only if the process has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
