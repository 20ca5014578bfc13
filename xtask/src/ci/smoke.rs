//! Starts the examples, probes them, and stops them with SIGTERM.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, ChildStdout, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

use super::probe;
use crate::clock::Stopwatch;
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::workspace::Workspace;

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
const PATHS: &[&str] = &["/ready", "/live", "/startup", "/health", "/health/checks"];
/// The time limit for each of starting, becoming ready and ending.
const TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(50);

pub(super) fn run(workspace: &Workspace) -> Result<(), Failure> {
    // The same build as in the step `build`.
    Invocation::cargo(&["build", "--workspace", "--examples", "--all-features"]).run()?;
    let folder = workspace.target.join("debug").join("examples");
    for (name, arguments) in EXAMPLES {
        smoke(&folder.join(name), arguments)?;
    }
    // It exits by itself.
    Invocation::new::<&str>(&folder.join("cluster_demo").display().to_string(), &[]).run()
}

fn smoke(program: &Path, arguments: &[&str]) -> Result<(), Failure> {
    let invocation = Invocation::new(&program.display().to_string(), arguments);
    println!("$ {invocation}");
    let wrong = |message: String| Failure::Unmet(format!("{message}: {invocation}"));
    let mut example = Example::start(&invocation)?;
    let address = example.address().map_err(&wrong)?;
    await_ok(&address, "/ready").map_err(&wrong)?;
    for path in PATHS {
        match probe::status_of(&address, path) {
            Ok(200) => println!("GET {path}: 200"),
            Ok(code) => return Err(wrong(format!("GET {path} answered {code}, not 200"))),
            Err(error) => return Err(wrong(format!("GET {path}: {error}"))),
        }
    }
    example.terminate()?;
    match example.end() {
        Some(status) if status.success() => println!("SIGTERM: exit code 0"),
        Some(status) => return Err(wrong(format!("SIGTERM ended it with {status}, not 0"))),
        None => return Err(wrong(format!("still runs {TIMEOUT:?} after SIGTERM"))),
    }
    Ok(())
}

/// Waits until `address` answers 200 to `GET path`.
pub(super) fn await_ok(address: &str, path: &str) -> Result<(), String> {
    let watch = Stopwatch::start();
    loop {
        let last = probe::status_of(address, path);
        if matches!(last, Ok(200)) {
            return Ok(());
        }
        if watch.elapsed() > TIMEOUT {
            return Err(format!(
                "GET {path} did not answer 200 in {TIMEOUT:?}, the last answer was {last:?}"
            ));
        }
        thread::sleep(PAUSE);
    }
}

/// A running example. Dropping it kills the process.
#[derive(Debug)]
pub(super) struct Example {
    child: Child,
    lines: Receiver<String>,
}

impl Example {
    pub(super) fn start(invocation: &Invocation) -> Result<Self, Failure> {
        let mut command = invocation.command();
        command.stdout(Stdio::piped());
        let mut child = command.spawn().map_err(|e| invocation.not_started(e))?;
        let (sender, lines) = mpsc::channel();
        if let Some(output) = child.stdout.take() {
            thread::Builder::new()
                .name("example output".to_owned())
                .spawn(move || forward(output, &sender))
                .map_err(|e| invocation.not_started(e))?;
        }
        Ok(Self { child, lines })
    }

    fn address(&self) -> Result<String, String> {
        let watch = Stopwatch::start();
        loop {
            let left = TIMEOUT.saturating_sub(watch.elapsed());
            let line = self.lines.recv_timeout(left).map_err(|_| {
                "no line `listening on http://ADDR` on its standard output".to_owned()
            })?;
            if let Some(address) = probe::parse_address(&line) {
                return Ok(address.to_owned());
            }
        }
    }

    fn terminate(&self) -> Result<(), Failure> {
        // The builtin of the shell: not every machine has the program `kill`.
        let kill = format!("kill -TERM {}", self.child.id());
        Invocation::new("sh", &["-c", &kill]).run()
    }

    /// Waits for its end; `None` after the timeout.
    fn end(&mut self) -> Option<ExitStatus> {
        let watch = Stopwatch::start();
        while watch.elapsed() < TIMEOUT {
            if let Ok(Some(status)) = self.child.try_wait() {
                return Some(status);
            }
            thread::sleep(PAUSE);
        }
        None
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        // Both fail only if the process has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Reads until the end even without a receiver, because a full pipe would block the example.
fn forward(output: ChildStdout, sender: &mpsc::Sender<String>) {
    for line in BufReader::new(output).lines().map_while(Result::ok) {
        let _ = sender.send(line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Example {
        Example::start(&Invocation::new("sh", &["-c", script])).unwrap()
    }

    #[test]
    fn other_lines_before_the_address_are_skipped() {
        let example = shell("echo starting; echo listening on http://127.0.0.1:9");
        assert_eq!(example.address().unwrap(), "127.0.0.1:9");
    }

    #[test]
    fn an_example_without_output_has_no_address() {
        assert!(shell("exit 1").address().unwrap_err().contains("no line"));
    }

    #[test]
    fn sigterm_ends_the_example() {
        let mut example = shell(
            "trap 'exit 7' TERM; echo x:// listening on http://a:1; while :; do sleep 0.01; done",
        );
        example.address().unwrap();
        example.terminate().unwrap();
        assert_eq!(example.end().and_then(|status| status.code()), Some(7));
    }
}
