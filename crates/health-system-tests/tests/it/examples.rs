//! The examples that need no arguments, and the `short_form` fixture.

use std::fs::File;
use std::process::{Child, Command};
use std::time::Duration;

use tempfile::NamedTempFile;

use crate::graceful::systemd::{listen, receive_until};
use crate::process::{Directory, Node, binary, ended, signal, until};

const SHORT_FORM: &str = env!("CARGO_BIN_EXE_short_form");

/// A running example. Dropping it kills the process.
pub(crate) struct Example {
    pub(crate) child: Child,
    output: NamedTempFile,
}

impl Example {
    pub(crate) fn start(command: &mut Command) -> Self {
        let output = NamedTempFile::new().unwrap();
        let file = || File::options().append(true).open(&output).unwrap();
        let command = command.env_remove("RUST_LOG").stdout(file()).stderr(file());
        Self {
            child: command.spawn().unwrap(),
            output,
        }
    }

    pub(crate) fn output(&self) -> String {
        std::fs::read_to_string(&self.output).unwrap()
    }

    pub(crate) fn wait_for(&self, words: &str) {
        until(words, || self.output().contains(words));
    }

    /// Waits for the exit, and checks its code and the reason in the report.
    pub(crate) fn assert_exit(mut self, code: i32, reason: &str) {
        let (status, output) = (ended(&mut self.child), self.output());
        assert_eq!(status.code(), Some(code), "{output}");
        let report = output
            .lines()
            .find(|line| line.contains(&format!("exit code {code}")));
        assert!(report.is_some_and(|line| line.contains(reason)), "{output}");
    }

    /// Waits for the exit, and checks that its code is 0 and that there is no report.
    pub(crate) fn assert_clean_exit(mut self) {
        let (status, output) = (ended(&mut self.child), self.output());
        assert_eq!(status.code(), Some(0), "{output}");
        assert!(!output.contains("exit code"), "{output}");
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn a_critical_failure_exits_with_70() {
    Example::start(&mut Command::new(binary("critical_shutdown"))).assert_exit(70, "journal");
}

#[test]
fn a_hanging_worker_exits_with_70() {
    let worker = Example::start(&mut Command::new(binary("worker")));
    worker.wait_for("processing job 3");
    assert_eq!(
        worker.output().matches("processing job 2").count(),
        2,
        "a failed job is retried"
    );
    worker.assert_exit(70, "ingest");
}

#[test]
fn a_slow_start_is_named_by_the_probes_and_abandoned_by_a_signal() {
    let service = Node::start_example("slow_start", &["1h"]);
    service.wait_until("/readyz", |code, body| {
        code == 503 && body.contains("migrations")
    });
    assert_eq!(
        (service.get("/startupz").0, service.get("/livez").0),
        (503, 200)
    );
    assert_eq!(service.get("/users").0, 503);
    service.signal("TERM");
    assert_eq!(service.end().0.code(), Some(0));
}

#[test]
fn a_slow_start_ends_in_readiness_or_with_70() {
    for time in ["100ms", "0", "0.1"] {
        Node::start_example("slow_start", &[time]).wait_for("/readyz", 200);
    }
    Example::start(Command::new(binary("slow_start")).args(["100ms", "fail"]))
        .assert_exit(70, "`migrations` failed: the column");
}

#[test]
fn a_suspended_worker_keeps_running() {
    let worker = Example::start(&mut Command::new(binary("worker")));
    worker.wait_for("processing job 1");
    signal(&worker.child, "STOP");
    // Longer than the ten timeouts after which the worker is hung.
    std::thread::sleep(Duration::from_secs(11));
    signal(&worker.child, "CONT");
    // A worker that counts as hung is aborted before its next job.
    worker.wait_for("processing job 5");
}

#[test]
fn a_worker_processes_the_accepted_jobs_after_a_signal() {
    let worker = Example::start(&mut Command::new(binary("worker")));
    worker.wait_for("processing job 1");
    signal(&worker.child, "TERM");
    worker.wait_for("processing job 5");
}

#[test]
fn another_replica_takes_over_from_the_leader() {
    let directory = Directory::new("leader");
    let start = || Example::start(Command::new(binary("leader")).env("TMPDIR", directory.path("")));
    let first = start();
    first.wait_for("sending reminders");
    let second = start();
    signal(&first.child, "TERM");
    first.assert_clean_exit();
    second.wait_for("sending reminders");
}

#[test]
fn the_short_form_exits_with_71_after_a_panic() {
    Example::start(Command::new(SHORT_FORM).arg("panic")).assert_exit(71, "injected");
}

#[test]
fn the_short_form_notifies_systemd() {
    let directory = Directory::new("short-form");
    let (socket, path) = listen(&directory);
    let service = Example::start(Command::new(SHORT_FORM).env("NOTIFY_SOCKET", path));
    receive_until(&socket, "READY=1");
    signal(&service.child, "TERM");
    receive_until(&socket, "STOPPING=1");
    service.assert_clean_exit();
}
