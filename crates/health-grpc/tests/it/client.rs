//! Runs the official Python client, which `cargo xtask ci test` installs.

use std::io::{BufRead, BufReader, Lines};
use std::net::SocketAddr;
use std::process::{Child, ChildStdout, Command, Stdio};

/// Yields each line that the client prints. Dropping it kills the process.
pub(crate) struct Client {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Client {
    pub(crate) fn start(address: SocketAddr, method: &str, services: &[&str]) -> Self {
        let mut child = Command::new(health_testkit::target::tool("python3"))
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/client.py"))
            .args([&address.to_string(), method])
            .args(services)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, lines }
    }
}

impl Iterator for Client {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        self.lines.next().map(Result::unwrap)
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // An error means that the process has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
