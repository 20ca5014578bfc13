//! Workers that pass their handle, or its stop signal, to other tasks.

use std::future::pending;

use health_shutdown::{Phase, Shutdown, Worker};
use tokio::time::sleep;

use crate::journal::{Journal, running};
use crate::secs;

/// A shutdown with a step that notes the time of the flush.
fn with_flush() -> (Shutdown, Journal) {
    let shutdown = running().1.install().unwrap();
    let journal = Journal::new();
    shutdown
        .add_step(Phase::Flush, journal.takes("flush", 0))
        .unwrap();
    (shutdown, journal)
}

/// Spawns a job that takes some seconds, and notes its success.
fn spawn_job(worker: &Worker, journal: &Journal, seconds: u64) {
    let worker = worker.clone();
    let journal = journal.clone();
    tokio::spawn(async move {
        if worker.attempt("send", sleep(secs(seconds))).await.is_ok() {
            journal.note("sent");
        }
    });
}

#[tokio::test(start_paused = true)]
async fn spawned_jobs_finish_before_the_flush_even_if_their_worker_fails() {
    for (how, exit_code) in [("stops", 0), ("fails", 70), ("panics", 70), ("returns", 70)] {
        let (shutdown, journal) = with_flush();
        let spawned = shutdown.spawn_worker("mail", secs(20), |worker| {
            spawn_job(&worker, &journal, 9);
            async move {
                match how {
                    "stops" => worker.stopped().await,
                    "fails" => return Err("the broker is gone".into()),
                    "panics" => panic!("a test"),
                    _ => {}
                }
                Ok(())
            }
        });
        spawned.unwrap();
        sleep(secs(1)).await;
        shutdown.request("a test");
        assert_eq!(shutdown.run().await.exit_code(), exit_code, "{how}");
        assert_eq!(
            journal.lines()[..2],
            ["9.0 sent", "9.0 flush begins"],
            "{how}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_hang_the_shutdown_waits_only_for_the_clones_of_other_workers() {
    let (shutdown, journal) = with_flush();
    for (name, timeout, job_time) in [("hung", 1, 1_000), ("sound", 60, 18)] {
        let spawned = shutdown.spawn_worker(name, secs(timeout), |worker| {
            spawn_job(&worker, &journal, job_time);
            worker.stopped()
        });
        spawned.unwrap();
    }
    assert_eq!(shutdown.run().await.exit_code(), 70);
    assert_eq!(journal.lines()[..2], ["18.0 sent", "18.0 flush begins"]);
}

#[tokio::test(start_paused = true)]
async fn a_spawned_attempt_that_outlasts_the_shutdown_is_named_and_not_cancelled() {
    let shutdown = running().1.install().unwrap();
    let journal = Journal::new();
    let spawned = shutdown.spawn_worker("mail", secs(10), |worker| {
        spawn_job(&worker, &journal, 50);
        worker.stopped()
    });
    spawned.unwrap();
    shutdown.request("a test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), 71, "{report}");
    let location = "the worker was in an attempt to send; to give it more time, raise the shutdown's `deadline`";
    assert_eq!(report.steps[0].error.as_deref(), Some(location));
    drop(shutdown);
    sleep(secs(50)).await;
    assert_eq!(journal.lines(), ["50.0 sent"]);
}

#[tokio::test(start_paused = true)]
async fn stop_at_signal_applies_to_all_clones_and_to_an_earlier_future() {
    // The shutdown begins after 2 s, and its drain delay ends after 7 s.
    for (called_at, expected) in [(1, "2.0 stop"), (3, "3.0 stop"), (9, "7.0 stop")] {
        let shutdown = running().1.install().unwrap();
        let journal = Journal::new();
        let notes = journal.clone();
        let work = |worker: Worker| async move {
            let clone = worker.clone();
            tokio::spawn(async move {
                sleep(secs(called_at)).await;
                clone.stop_at_signal();
            });
            worker.stopped().await;
            assert!(worker.is_stopping());
            notes.note("stop");
        };
        shutdown.spawn_worker("broker", secs(20), work).unwrap();
        sleep(secs(2)).await;
        shutdown.request("a test");
        assert_eq!(shutdown.run().await.exit_code(), 0);
        assert_eq!(journal.lines(), [expected]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_library_that_keeps_the_stop_signal_does_not_delay_the_shutdown() {
    let shutdown = running().1.install().unwrap();
    let work = |worker: Worker| {
        let signal = worker.stopped();
        tokio::spawn(async move {
            let _kept = signal;
            pending::<()>().await;
        });
        worker.stopped()
    };
    shutdown.spawn_worker("broker", secs(20), work).unwrap();
    shutdown.request("a test");
    assert_eq!(shutdown.run().await.exit_code(), 0);
}
