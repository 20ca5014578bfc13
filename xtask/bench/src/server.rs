//! Runs a server as a child process.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;

use crate::clock::wait_for;

/// A running server. It is killed when it is dropped.
pub(crate) struct Server {
    child: Child,
    pub(crate) address: SocketAddr,
}

impl Server {
    /// Starts a server, and waits until it prints `listening on http://ADDRESS`.
    pub(crate) fn start(command: &mut Command) -> Result<Self> {
        let log = NamedTempFile::new()?;
        let output = log.reopen()?;
        let child = command
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()
            .with_context(|| format!("cannot start {command:?}"))?;
        let mut server = Self {
            child,
            address: SocketAddr::from(([0; 4], 0)),
        };
        let address = wait_for("the address of a server", || {
            let has_ended = !matches!(server.child.try_wait(), Ok(None));
            let address = printed_address(log.path());
            (has_ended || address.is_some()).then_some(address)
        })?;
        let Some(address) = address else {
            let output = std::fs::read_to_string(log.path())?;
            bail!("{command:?} did not start: {output}");
        };
        server.address = address;
        Ok(server)
    }

    /// Starts an example that has the `--listen` flag, on a free port.
    pub(crate) fn start_example(program: &Path, arguments: &[&str]) -> Result<Self> {
        let mut command = Command::new(program);
        Self::start(command.args(["--listen", "127.0.0.1:0"]).args(arguments))
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Sends a signal, and waits for the end of the process.
    pub(crate) fn end(&mut self, signal: Signal) -> Result<ExitStatus> {
        self.signal(signal)?;
        Ok(self.child.wait()?)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A free address for a server that cannot use port 0. It is below the ports that the kernel
/// assigns, so that no connection takes it first, and random, so that several benchmarks can run at
/// the same time.
pub(crate) fn free_address() -> Result<SocketAddr> {
    let random = |_| SocketAddr::from((Ipv4Addr::LOCALHOST, fastrand::u16(10_000..32_768)));
    let mut addresses = (0..100).map(random);
    let address = addresses.find(|address| TcpListener::bind(address).is_ok());
    address.context("no free port")
}

fn printed_address(log: &Path) -> Option<SocketAddr> {
    let log = std::fs::read_to_string(log).ok()?;
    let mut lines = log.lines();
    lines.find_map(|line| line.strip_prefix("listening on http://")?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(script: &str) -> Result<Server> {
        Server::start(Command::new("sh").args(["-c", script]))
    }

    #[test]
    fn a_server_is_started_and_stopped() {
        let mut server = start("echo listening on http://127.0.0.1:9; exec sleep 60").unwrap();
        assert_eq!(server.address.port(), 9);
        assert!(!server.end(Signal::TERM).unwrap().success());
    }

    #[test]
    fn the_output_of_a_server_that_does_not_start_is_in_the_error() {
        let error = start("echo wrong flag >&2; exit 2").err().unwrap();
        assert!(error.to_string().ends_with("did not start: wrong flag\n"));
    }
}
