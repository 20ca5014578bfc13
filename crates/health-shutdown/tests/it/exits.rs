//! Guarantees that need a real process. Each test runs itself again as a child.

use std::process::{self, Command};
use std::time::Duration;
use std::{env, thread};

use health_core::{Health, ReporterSpec};
use health_shutdown::{CriticalPolicy, Shutdown, ShutdownBuilder, ShutdownReport, Worker};
use tokio::runtime::Builder;

use crate::secs;

const CHILD: &str = "SHUTDOWN_TEST_CHILD";
/// Longer than any test.
const LONG: Duration = Duration::from_secs(3_600);

/// Runs `main` in a child process. Checks its exit code, and that stderr and the termination log contain `text`.
fn assert_exit(
    mut runtime: Builder,
    code: i32,
    text: &str,
    main: impl AsyncFnOnce(ShutdownBuilder) -> ShutdownReport,
) {
    if let Some(path) = env::var_os(CHILD) {
        let runtime = runtime.worker_threads(2).enable_all().build().unwrap();
        let report = runtime.block_on(async {
            let health = Health::new();
            health.start().unwrap();
            let shutdown = Shutdown::builder(&health).termination_log(path);
            main(shutdown.deadline(LONG).drain_delay(secs(1) / 10)).await
        });
        drop(runtime);
        process::exit(report.exit_code().into());
    }
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("termination-log");
    std::fs::write(&path, "").unwrap();
    let output = Command::new(env::current_exe().unwrap())
        .args(["--exact", thread::current().name().unwrap(), "--nocapture"])
        .env(CHILD, &path)
        .env("NOTIFY_SOCKET", folder.path().join("notify"))
        .output()
        .unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(code), "{stderr}");
    for written in [stderr, std::fs::read_to_string(path).unwrap()] {
        assert!(written.contains(text), "{written}");
    }
}

async fn blocking_worker(shutdown: ShutdownBuilder) -> ShutdownReport {
    let shutdown = shutdown.install().unwrap();
    let work = |mut worker: Worker| async move {
        worker.idle(tokio::time::sleep(secs(1) / 10)).await;
        thread::sleep(LONG);
    };
    shutdown.spawn_worker("ingest", secs(1), work).unwrap();
    shutdown.serve(|stop| stop).await
}

#[test]
fn a_worker_that_blocks_the_only_thread_exits_with_70() {
    assert_exit(
        Builder::new_current_thread(),
        70,
        "`ingest` is hung",
        blocking_worker,
    );
}

#[test]
fn a_worker_that_blocks_one_of_two_threads_exits_with_70_after_all_phases() {
    assert_exit(
        Builder::new_multi_thread(),
        70,
        "last phase final",
        blocking_worker,
    );
}

#[test]
fn a_reporter_that_blocks_one_of_two_threads_exits_with_70() {
    let main = async |_| {
        let health = Health::new();
        let reporter = health
            .reporter(ReporterSpec::new("loop").heartbeat(secs(2)).critical())
            .unwrap();
        health.start().unwrap();
        tokio::runtime::Handle::current().spawn(async move {
            tokio::time::sleep(secs(1) / 10).await;
            reporter.beat();
            thread::sleep(LONG);
        });
        let shutdown = Shutdown::builder(&health)
            .termination_log(env::var(CHILD).unwrap())
            .deadline(secs(4))
            .on_critical_failure(CriticalPolicy::after(secs(1)));
        shutdown.install().unwrap().run().await
    };
    assert_exit(Builder::new_multi_thread(), 70, "no heartbeat", main);
}

#[test]
fn a_worker_that_panics_exits_with_70_despite_on_panic() {
    let main = async |shutdown: ShutdownBuilder| {
        let shutdown = shutdown.on_panic().install().unwrap();
        shutdown
            .spawn_worker("ingest", LONG, |_| async { panic!("a test") })
            .unwrap();
        shutdown.run().await
    };
    assert_exit(Builder::new_multi_thread(), 70, "`ingest` panicked", main);
}

#[test]
fn a_suspension_is_not_mistaken_for_a_hang() {
    let main = async |shutdown: ShutdownBuilder| {
        let shutdown = shutdown.install().unwrap();
        let handle = shutdown.clone();
        let work = |_| async move {
            let script = "sleep 0.4; kill -STOP $PPID; sleep 4; kill -CONT $PPID; sleep 0.4";
            let mut shell = tokio::process::Command::new("sh");
            shell.args(["-c", script]).status().await.unwrap();
            handle.request("resumed");
        };
        shutdown.spawn_worker("ingest", secs(3), work).unwrap();
        shutdown.run().await
    };
    assert_exit(Builder::new_current_thread(), 0, "resumed", main);
}

#[test]
fn the_deadline_report_names_a_program_that_never_calls_run() {
    let main = async |shutdown: ShutdownBuilder| {
        let shutdown = shutdown.deadline(secs(1)).install().unwrap();
        shutdown.spawn_server("grpc", |stop| stop).unwrap();
        shutdown.request("a test");
        std::future::pending().await
    };
    let text = "still running: grpc; the program, which has not called";
    assert_exit(Builder::new_current_thread(), 124, text, main);
}

#[test]
fn the_deadline_report_names_what_ran_on_a_blocked_runtime() {
    let main = async |shutdown: ShutdownBuilder| {
        let shutdown = shutdown.deadline(secs(2)).install().unwrap();
        shutdown.request("a test");
        shutdown.serve(|_| async { thread::sleep(LONG) }).await
    };
    let text = "still running: server; code that blocks the runtime";
    assert_exit(Builder::new_current_thread(), 124, text, main);
}

#[cfg(feature = "systemd")]
#[test]
fn systemd_is_notified_without_steps_and_before_run() {
    let main = async |shutdown: ShutdownBuilder| {
        let systemd = tokio::net::UnixDatagram::bind(env::var("NOTIFY_SOCKET").unwrap()).unwrap();
        let shutdown = shutdown.systemd().install().unwrap();
        let mut message = [0; 256];
        systemd.recv(&mut message).await.unwrap();
        assert!(message.starts_with(b"READY=1\n"));
        shutdown.request("a test");
        shutdown.run().await
    };
    assert_exit(Builder::new_current_thread(), 0, "clean", main);
}
