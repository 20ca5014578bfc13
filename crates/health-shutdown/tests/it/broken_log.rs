//! A subscriber that panics for a while neither begins a shutdown nor prevents one.
//!
//! Each test runs in a separate process, because it installs the global subscriber.

use std::assert_matches;

use health_core::{CheckExt, check_fn};
use health_shutdown::{Reason, Worker};
use health_testkit::harness::{alone, until};
use health_testkit::log::Log;
use tokio::time::{sleep, timeout};

use crate::critical::policy;
use crate::journal::running;
use crate::secs;

#[test]
fn the_panic_of_our_line_does_not_count_for_on_panic() {
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn test() {
        let log = Log::default();
        let _capture = log.capture();
        let (health, shutdown) = running();
        let shutdown = shutdown.on_panic().install().unwrap();

        health
            .register(check_fn("db", |_| async { false }))
            .unwrap();
        log.broken_during(sleep(secs(60))).await;

        // The first panic that counts is the reason.
        tokio::spawn(async { panic!("a bug") }).await.unwrap_err();
        let reason = shutdown.announced().await;
        assert_matches!(&reason, Reason::Panic(text) if text.starts_with("a bug"));
    }
    alone(
        "broken_log::the_panic_of_our_line_does_not_count_for_on_panic",
        test,
    );
}

#[test]
fn a_worker_outlives_a_failed_attempt() {
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn test() {
        let log = Log::default();
        let _capture = log.capture();
        let (health, shutdown) = running();
        let shutdown = shutdown.install().unwrap();
        let work = |worker: Worker| async move {
            let _ = worker
                .attempt("send", async { Err("refused".into()) })
                .await;
            sleep(secs(90)).await;
            let _ = worker.attempt("send", async {}).await;
            worker.stopped().await;
        };

        shutdown.spawn_worker("mail", secs(60), work).unwrap();
        log.broken_during(sleep(secs(60))).await;

        sleep(secs(60)).await;
        assert!(!shutdown.is_announced());
        assert!(health.check_state("mail").unwrap().is_healthy());
    }
    alone("broken_log::a_worker_outlives_a_failed_attempt", test);
}

#[test]
fn a_lasting_failure_still_begins_a_shutdown() {
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn test() {
        let log = Log::default();
        let _capture = log.capture_dispatcher();
        let (health, shutdown) = running();
        let shutdown = shutdown.on_critical_failure(policy()).install().unwrap();

        let check = check_fn("memory", |_| async { false });
        health.register(check.critical()).unwrap();
        let report = log.broken_during(timeout(secs(600), shutdown.run())).await;
        assert_eq!(report.unwrap().exit_code(), 70);
    }
    alone(
        "broken_log::a_lasting_failure_still_begins_a_shutdown",
        test,
    );
}

#[test]
fn the_log_thread_writes_later_lines() {
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn test() {
        let log = Log::default();
        let _capture = log.capture_dispatcher();
        let shutdown = running().1.install().unwrap();

        log.broken_during(async {
            shutdown.request("a test");
            until("the first line", || log.has_panicked());
        })
        .await;

        shutdown.fail("a later error");
        until("the later line", || log.text().contains("a later error"));
    }
    alone("broken_log::the_log_thread_writes_later_lines", test);
}
