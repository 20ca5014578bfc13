//! Where a server is polled, and that its dedicated thread changes nothing else.

use std::cell::RefCell;
use std::future::pending;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use std::{io, net, thread};

use health_shutdown::{Phase, ShutdownBuilder, Step, StepResult, StopSignal};
use health_testkit::harness::{WAIT_LIMIT, alone, block_on};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::journal::running;
use crate::secs;

fn builder() -> ShutdownBuilder {
    running().1.drain_delay(Duration::ZERO)
}

fn multi_thread() -> Runtime {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(1).enable_all().build().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_server_is_polled_while_a_handler_occupies_the_runtime() {
    async fn server(stop: StopSignal) {
        assert_eq!(thread::current().name(), Some("server"));
        let (occupy, occupied) = oneshot::channel();
        let (release, released) = mpsc::channel();
        let handler = tokio::spawn(async move {
            occupy.send(()).unwrap();
            released.recv_timeout(WAIT_LIMIT).unwrap();
        });

        occupied.await.unwrap();
        release.send(()).unwrap();
        handler.await.unwrap();
        stop.await;
    }

    let shutdown = builder().install().unwrap();
    shutdown.spawn_server("admin", server).unwrap();
    shutdown.request("a test");
    let report = shutdown.serve(server).await;
    assert_eq!(report.exit_code(), 0, "{report}");
}

#[tokio::test(start_paused = true)]
async fn a_current_thread_runtime_polls_the_server_itself() {
    let runtime_thread = thread::current().id();
    let shutdown = builder().install().unwrap();
    shutdown.request("a test");
    let server = |stop: StopSignal| async move {
        assert_eq!(thread::current().id(), runtime_thread);
        stop.await;
    };
    let report = shutdown.serve(server).await;
    assert_eq!(report.exit_code(), 0, "{report}");
}

#[test]
fn a_server_that_ends_early_has_the_same_report_on_either_runtime() {
    async fn report(how: &'static str, on_panic: bool) -> String {
        let mut builder = builder();
        if on_panic {
            builder = builder.on_panic();
        }
        let server = |_stop| async move {
            match how {
                "failed" => Err(io::Error::other("a test")),
                "panicked" => panic!("a test"),
                _ => Ok(()),
            }
        };

        let report = builder.install().unwrap().serve(server).await;
        assert_eq!(report.exit_code(), 71, "{report}");
        assert!(report.reason.to_string().contains(how), "{report}");

        let mentions = report.to_string().matches("a test").count();
        let step = &report.steps[0];
        format!(
            "{:?} {:?} {:?} {mentions}",
            report.reason, step.result, step.error
        )
    }

    let name = "server_thread::a_server_that_ends_early_has_the_same_report_on_either_runtime";
    alone(name, || {
        for on_panic in [false, true] {
            for how in ["failed", "panicked", "ended"] {
                let in_a_task = block_on(report(how, on_panic));
                assert_eq!(multi_thread().block_on(report(how, on_panic)), in_a_task);
            }
        }
    });
}

#[test]
fn the_deadline_drops_the_server() {
    #[tokio::main]
    async fn test() {
        let shutdown = builder().deadline(secs(1)).install().unwrap();
        shutdown.request("a test");
        let (held, dropped) = oneshot::channel::<()>();
        let server = |stop| async {
            let _held = (held, stop);
            pending::<()>().await;
        };

        assert_eq!(shutdown.serve(server).await.exit_code(), 124);
        timeout(WAIT_LIMIT, dropped).await.unwrap().unwrap_err();
    }
    alone("server_thread::the_deadline_drops_the_server", test);
}

#[test]
fn a_server_that_blocks_stops_neither_the_later_steps_nor_the_drop_of_the_runtime() {
    let (release, released) = mpsc::channel();
    let server = |stop: StopSignal| async move {
        stop.await;
        released.recv_timeout(WAIT_LIMIT)
    };

    let report = multi_thread().block_on(async {
        let builder = builder().phase_deadline(Phase::DrainInFlight, secs(1));
        let shutdown = builder.install().unwrap();
        shutdown.request("a test");
        let flush = Step::new("queue", |_| async {});
        shutdown.add_step(Phase::Flush, flush).unwrap();
        shutdown.serve(server).await
    });

    let results: Vec<_> = report.steps.iter().map(|step| step.result).collect();
    assert_eq!(results, [Some(StepResult::Aborted), Some(StepResult::Done)]);
    release.send(()).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_serve_leaves_the_server_running() {
    let shutdown = builder().install().unwrap();
    let (start, started) = oneshot::channel();
    let (finish, finished) = oneshot::channel();
    let server = |stop: StopSignal| async {
        start.send(()).unwrap();
        stop.await;
        finish.send(()).unwrap();
    };

    tokio::select! {
        report = shutdown.serve(server) => panic!("{report}"),
        _ = started => {}
    }

    shutdown.request("a test");
    assert_eq!(shutdown.run().await.exit_code(), 0);
    finished.await.unwrap();
}

#[test]
fn the_port_is_free_and_the_thread_has_ended_once_the_runtime_is_dropped() {
    thread_local! {
        static UNTIL_THREAD_ENDS: RefCell<Option<Arc<()>>> = const { RefCell::new(None) };
    }

    fn run(keeps_handle: bool) {
        let listener = net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let marker = Arc::new(());
        let thread = Arc::downgrade(&marker);
        let (start, started) = oneshot::channel();
        let server = |stop: StopSignal| async {
            UNTIL_THREAD_ENDS.set(Some(marker));
            start.send(()).unwrap();
            stop.await;
            drop(listener);
        };

        let shutdown = multi_thread().block_on(async {
            let shutdown = builder().install().unwrap();
            shutdown.spawn_server("api", server).unwrap();
            started.await.unwrap();
            keeps_handle.then_some(shutdown)
        });
        net::TcpListener::bind(address).unwrap();
        assert_eq!(thread.strong_count(), 0);
        assert!(shutdown.is_none_or(|shutdown| !shutdown.is_announced()));
    }

    // A process that another test starts would keep the listener open until its `exec`.
    let name =
        "server_thread::the_port_is_free_and_the_thread_has_ended_once_the_runtime_is_dropped";
    alone(name, || (0..200).for_each(|number| run(number % 2 == 0)));
}
