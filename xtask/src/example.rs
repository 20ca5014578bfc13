//! Starts an example or a guide's program, probes it and stops it.

use std::fs::{self, File};
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xshell::{Cmd, Shell, TempDir, cmd};

use crate::clock::retry;
use crate::http::Client;

/// Waits until `address` responds with 200 to `GET path`.
pub(crate) fn await_ok(address: &str, path: &str, timeout: Duration) -> Result<()> {
    retry(timeout, || expect_ok(address, path))
}

pub(crate) fn expect_ok(address: &str, path: &str) -> Result<()> {
    let response = Client::new(address.parse()?).get(path);
    response.with_context(|| format!("GET {path}"))?;
    println!("GET {path}: 200");
    Ok(())
}

/// A running example. Dropping it kills the process.
pub(crate) struct Example {
    child: Child,
    output: TempDir,
}

impl Example {
    pub(crate) fn start(sh: &Shell, command: Cmd<'_>) -> Result<Self> {
        println!("$ {command}");
        let output = sh.create_temp_dir()?;
        let stdout = File::create(output.path().join("stdout"))?;
        let child = Command::from(command).stdout(stdout).spawn()?;
        Ok(Self { child, output })
    }

    /// What the example has written to its standard output so far.
    pub(crate) fn stdout(&self) -> Result<String> {
        Ok(fs::read_to_string(self.output.path().join("stdout"))?)
    }

    /// The address that the example prints after `label` when it accepts connections.
    pub(crate) fn address(&self, label: &str) -> Result<String> {
        let stdout = self.stdout()?;
        let (address, _) = stdout
            .split_once(&format!("{label} http://"))
            .and_then(|(_, rest)| rest.split_once(['/', ' ', '\n']))
            .with_context(|| format!("no line `{label} http://ADDR` on its standard output"))?;
        Ok(address.to_owned())
    }

    /// Sends SIGTERM.
    pub(crate) fn terminate(&self, sh: &Shell) -> Result<()> {
        // The builtin of the shell: not every machine has the `kill` program.
        let kill = format!("kill -TERM {}", self.child.id());
        Ok(cmd!(sh, "sh -c {kill}").run()?)
    }

    /// Waits for the exit after SIGTERM, and fails unless the exit code is 0.
    pub(crate) fn await_success(&mut self, timeout: Duration) -> Result<()> {
        let status = retry(timeout, || self.child.try_wait()?.context("still runs"))?;
        ensure!(status.success(), "SIGTERM ended it with {status}, not 0");
        println!("SIGTERM: exit code 0");
        Ok(())
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        // Both fail only if the process has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
