//! Calls that promise cancel safety, cancelled by a timeout.

use std::future::pending;

use health_core::Health;
use health_shutdown::{Shutdown, StopSignal, Worker};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::journal::{Journal, running};
use crate::secs;

/// Starts a node with an idle `mail` worker, and returns a clone of that worker.
fn start() -> (Health, Shutdown, Worker) {
    let (health, shutdown) = running();
    let shutdown = shutdown.install().unwrap();
    let mut clone = None;
    let spawned = shutdown.spawn_worker("mail", secs(10), |worker| {
        clone = Some(worker.clone());
        worker.stopped()
    });
    spawned.unwrap();
    (health, shutdown, clone.unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_attempt_value_loses_no_job_and_is_no_longer_timed() {
    let (health, _shutdown, worker) = start();
    let (jobs, mut queue) = mpsc::unbounded_channel();
    let mut fetch = async || {
        let attempt = worker.attempt_value("fetch a job", async { Ok(queue.recv().await) });
        timeout(secs(1), attempt).await
    };

    assert!(fetch().await.is_err());
    sleep(secs(999)).await;
    assert!(health.check_state("mail").unwrap().is_healthy());

    jobs.send(7).unwrap();
    assert_eq!(fetch().await.unwrap().unwrap(), Some(7));
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_until_stopped_loses_neither_a_job_nor_the_stop() {
    let (_health, shutdown, worker) = start();
    let (jobs, mut queue) = mpsc::unbounded_channel();
    let mut receive = async || timeout(secs(1), worker.until_stopped(queue.recv())).await;

    assert!(receive().await.is_err());
    assert!(timeout(secs(1), worker.stopped()).await.is_err());

    jobs.send(7).unwrap();
    assert_eq!(receive().await, Ok(Some(Some(7))));

    shutdown.request("a test");
    let stop = async move {
        assert_eq!(worker.until_stopped(pending::<()>()).await, None);
        worker.stopped().await;
    };
    let (report, stopped) = tokio::join!(shutdown.run(), timeout(secs(99), stop));
    assert_eq!((report.exit_code(), stopped), (0, Ok(())));
}

#[tokio::test(start_paused = true)]
async fn a_stop_signal_completes_after_cancelled_waits() {
    let shutdown = running().1.install().unwrap();
    let journal = Journal::new();
    let notes = journal.clone();
    shutdown.request("a test");

    let server = |mut stop: StopSignal| async move {
        while timeout(secs(2), &mut stop).await.is_err() {
            notes.note("cancelled");
        }
        notes.note("stop");
    };

    assert_eq!(shutdown.serve(server).await.exit_code(), 0);
    assert_eq!(
        journal.lines(),
        ["2.0 cancelled", "4.0 cancelled", "5.0 stop"]
    );
}

#[tokio::test(start_paused = true)]
async fn cancelled_waits_before_a_shutdown_neither_begin_nor_miss_it() {
    let (_health, shutdown, worker) = start();

    assert!(timeout(secs(1), shutdown.announced()).await.is_err());
    assert!(timeout(secs(1), shutdown.run()).await.is_err());
    assert!(!shutdown.is_announced() && !worker.is_stopping());

    drop(worker);
    shutdown.request("a test");
    timeout(secs(1), shutdown.announced()).await.unwrap();
    assert_eq!(shutdown.run().await.exit_code(), 0);
}
