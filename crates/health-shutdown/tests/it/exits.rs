//! Guarantees that need a real process. Each test runs itself again as a child.

use std::future::{pending, poll_fn};
use std::process::{self, Command, Termination};
use std::time::Duration;
use std::{env, thread};

use health_core::{Health, ReporterSpec};
use health_shutdown::{
    CriticalPolicy, Phase, Shutdown, ShutdownBuilder, ShutdownReport, Step, Worker,
};
use tokio::runtime::{Builder, Runtime};

use crate::secs;

const CHILD: &str = "SHUTDOWN_TEST_CHILD";
/// The exit code of a child that was not ended.
const SURVIVED: i32 = 42;
/// Longer than any test.
const LONG: Duration = Duration::from_secs(3_600);

/// Runs `main` in a child process. Checks its exit code, and that the termination log contains `text`. After a
/// failure stderr must contain it too.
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
    let written = std::fs::read_to_string(path).unwrap();
    assert!(written.contains(text), "{written}");
    if code == 0 {
        assert_eq!(stderr, "");
    } else {
        assert!(stderr.contains(text), "{stderr}");
    }
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(!stdout.contains(text), "{stdout}");
}

/// Runs `body` in a child process, on a thread of this name. Checks its exit code, and that stderr contains `text`.
fn assert_thread_exit(name: &str, code: i32, text: &str, body: impl FnOnce() + Send + 'static) {
    if env::var_os(CHILD).is_some() {
        let thread = thread::Builder::new().name(name.to_owned());
        thread.spawn(body).unwrap().join().unwrap();
        process::exit(SURVIVED);
    }
    let output = Command::new(env::current_exe().unwrap())
        .args(["--exact", thread::current().name().unwrap(), "--nocapture"])
        .env(CHILD, "")
        .output()
        .unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(code), "{stderr}");
    assert!(stderr.contains(text), "{stderr}");
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

fn short(health: &Health) -> Shutdown {
    Shutdown::builder(health)
        .deadline(secs(1))
        .install()
        .unwrap()
}

#[test]
fn the_watchdog_spares_a_test_binary() {
    // Beyond the deadline and every margin.
    const LATER: Duration = secs(5);
    let test = |case: &'static str| {
        let mut runtime = Builder::new_current_thread();
        let runtime = runtime.enable_all().start_paused(case == "paused");
        runtime.build().unwrap().block_on(async {
            let shutdown = short(&Health::new());
            let handle = shutdown.clone();
            let step = Step::new("cycle", move |_| async move {
                if case == "overrun" {
                    pending::<()>().await;
                }
                drop(handle);
            });
            shutdown.add_step(Phase::Flush, step).unwrap();
            if case == "hung" {
                let hangs = |_| pending::<()>();
                shutdown
                    .spawn_worker("ingest", secs(1) / 10, hangs)
                    .unwrap();
            } else {
                shutdown.request("a test");
            }
            if case != "never runs" {
                let _report = shutdown.run().await;
                thread::sleep(LATER);
            }
        });
    };
    assert_thread_exit("tests", SURVIVED, "", move || {
        thread::scope(|scope| {
            for case in ["clean", "paused", "hung", "overrun", "never runs"] {
                scope.spawn(move || test(case));
            }
        });
    });
}

#[test]
fn a_main_that_drops_everything_after_a_clean_shutdown_keeps_running() {
    assert_thread_exit("main", SURVIVED, "", || {
        let shutdown = short(&Health::new());
        shutdown.request("a test");
        drop((runtime().block_on(shutdown.run()), shutdown));
        thread::sleep(secs(3));
    });
}

#[test]
fn a_hang_after_a_clean_report_exits_with_124() {
    assert_thread_exit("main", 124, "a destructor or a blocked thread", || {
        let shutdown = short(&Health::new());
        shutdown.request("a test");
        let _code = runtime().block_on(shutdown.run()).report();
        drop(shutdown);
        thread::sleep(LONG);
    });
}

#[test]
fn a_blocked_thread_keeps_no_failed_service_alive_that_drops_its_report() {
    assert_thread_exit("main", 70, "a destructor or a blocked thread", || {
        runtime().block_on(async {
            tokio::task::spawn_blocking(|| thread::sleep(LONG));
            let shutdown = short(&Health::new());
            shutdown.spawn_worker("ingest", LONG, |_| async {}).unwrap();
            drop(shutdown.run().await);
        });
    });
}

fn raise_sigterm() {
    signal_hook::low_level::raise(signal_hook::consts::SIGTERM).unwrap();
}

#[test]
fn a_signal_reaches_each_live_shutdown_and_no_dropped_one() {
    assert_thread_exit("main", SURVIVED, "", || {
        let live = [short(&Health::new()), short(&Health::new())];
        drop(short(&Health::new()));
        raise_sigterm();
        let (a, b) = runtime().block_on(async { tokio::join!(live[0].run(), live[1].run()) });
        assert_eq!((a.exit_code(), b.exit_code()), (0, 0));
    });
}

#[test]
fn a_signal_without_a_shutdown_ends_the_process_and_says_why() {
    assert_thread_exit("main", 143, "no `Shutdown` is left", || {
        drop(short(&Health::new()));
        raise_sigterm();
        thread::sleep(LONG);
    });
}

#[cfg(target_os = "linux")]
#[test]
fn shutdowns_leak_no_threads() {
    assert_thread_exit("test", SURVIVED, "", || {
        let threads = || std::fs::read_dir("/proc/self/task").unwrap().count();
        let before = threads();
        for _ in 0..20 {
            let shutdown = short(&Health::new());
            shutdown.request("a test");
        }
        // The thread that receives signals stays.
        health_testkit::harness::until("the threads to end", || threads() <= before + 1);
    });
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
            .spawn_worker("ingest", LONG, |_| poll_fn::<(), _>(|_| panic!("a test")))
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
        pending().await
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
