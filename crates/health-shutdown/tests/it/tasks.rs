//! Tasks that the shutdown waits for like requests.

use std::future::pending;

use health_shutdown::{Phase, Shutdown, Step, Worker};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::journal::{Journal, running};
use crate::secs;

/// Spawns a task that takes some seconds, and notes when it ends.
fn spawn_mail(shutdown: &Shutdown, journal: &Journal, seconds: u64) {
    let journal = journal.clone();
    shutdown.spawn_task("mail", async move {
        sleep(secs(seconds)).await;
        journal.note("mail ends");
    });
}

#[tokio::test(start_paused = true)]
async fn a_task_of_a_late_request_and_its_own_task_end_before_the_flush() {
    let shutdown = running().1.install().unwrap();
    let journal = Journal::new();
    let flush = journal.takes("flush", 1);
    shutdown.add_step(Phase::Flush, flush).unwrap();

    let late_request = {
        let shutdown = shutdown.clone();
        let journal = journal.clone();
        async move {
            sleep(secs(7)).await;
            shutdown.clone().spawn_task("order", async move {
                sleep(secs(4)).await;
                spawn_mail(&shutdown, &journal, 7);
            });
        }
    };
    shutdown.request("a test");
    let report = shutdown
        .serve(|stop| async move { _ = tokio::join!(stop, late_request) })
        .await;

    assert_eq!(report.exit_code(), 0, "{report}");
    let expected = ["18.0 mail ends", "18.0 flush begins", "19.0 flush ends"];
    assert_eq!(journal.lines(), expected);
}

#[tokio::test(start_paused = true)]
async fn a_task_that_hangs_is_named_and_releases_the_queue_of_a_worker() {
    let shutdown = running().1.install().unwrap();
    let journal = Journal::new();
    let (jobs, mut queue) = mpsc::channel::<()>(1);
    let notes = journal.clone();
    let worker = |_| async move {
        while queue.recv().await.is_some() {}
        notes.note("worker ends");
    };
    shutdown.spawn_worker("store", secs(60), worker).unwrap();

    spawn_mail(&shutdown, &journal, 10);
    shutdown.spawn_task("notify https://app:hunter2@hooks", async move {
        let _jobs = jobs;
        pending::<()>().await;
    });
    shutdown.request("a test");
    let report = shutdown.run().await;

    assert_eq!(report.exit_code(), 124, "{report}");
    assert_eq!(
        report.still_running,
        ["the task `notify https://***@hooks`"]
    );
    assert_eq!(journal.lines(), ["10.0 mail ends", "20.0 worker ends"]);
}

#[tokio::test(start_paused = true)]
async fn a_task_of_a_later_phase_ends_before_the_next_phase() {
    let shutdown = running().1.install().unwrap();
    let journal = Journal::new();
    let flush = Step::new("flush", {
        let shutdown = shutdown.clone();
        let journal = journal.clone();
        |_| async move { spawn_mail(&shutdown, &journal, 2) }
    });
    shutdown.add_step(Phase::Flush, flush).unwrap();
    let pool = journal.takes("pool", 0);
    shutdown.add_step(Phase::CloseResources, pool).unwrap();

    shutdown.request("a test");
    assert_eq!(shutdown.run().await.exit_code(), 0);
    let expected = ["7.0 mail ends", "7.0 pool begins", "7.0 pool ends"];
    assert_eq!(journal.lines(), expected);
}

#[tokio::test(start_paused = true)]
async fn tasks_that_have_ended_take_no_time_from_a_request() {
    let shutdown = running().1.install().unwrap();
    spawn_mail(&shutdown, &Journal::new(), 1);

    shutdown.request("a test");
    let report = shutdown.serve(|_stop| sleep(secs(24))).await;
    assert_eq!(report.exit_code(), 0, "{report}");
}

/// Spawns overlapping tasks until `worker` must stop.
async fn send_mails(shutdown: Shutdown, journal: Journal, worker: Worker) {
    while worker.until_stopped(sleep(secs(2))).await.is_some() {
        journal.note("mail begins");
        spawn_mail(&shutdown, &journal, 3);
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_keeps_spawning_tasks_stops_in_time_and_loses_none() {
    // A stalled client keeps the server for 19 s.
    for (server_ends, is_in_subtask, expected) in [
        (5, false, "7.0 flush begins"),
        (19, false, "21.0 flush begins"),
        (5, true, "9.0 flush begins"),
    ] {
        let shutdown = running().1.install().unwrap();
        let journal = Journal::new();
        let mailer = |worker| {
            let mails = send_mails(shutdown.clone(), journal.clone(), worker);
            async move {
                if is_in_subtask {
                    tokio::spawn(mails).await.unwrap();
                } else {
                    mails.await;
                }
            }
        };
        shutdown.spawn_worker("mailer", secs(60), mailer).unwrap();
        let flush = journal.takes("flush", 0);
        shutdown.add_step(Phase::Flush, flush).unwrap();

        shutdown.request("a test");
        let server = |stop| async move { _ = tokio::join!(stop, sleep(secs(server_ends))) };
        let report = shutdown.serve(server).await;

        let lines = journal.lines();
        let count = |what: &str| lines.iter().filter(|line| line.ends_with(what)).count();
        assert_eq!(report.exit_code(), 0, "{report}");
        assert_eq!(count("mail begins"), count("mail ends"), "{lines:?}");
        assert_eq!(lines[lines.len() - 2], expected, "{lines:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_of_a_worker_that_hangs_is_named_and_the_flush_still_runs() {
    let shutdown = running().1.install().unwrap();
    let journal = Journal::new();
    let spawner = shutdown.clone();
    let mailer = |worker: Worker| async move {
        spawner.spawn_task("mail", pending::<()>());
        worker.stopped().await;
    };
    shutdown.spawn_worker("mailer", secs(60), mailer).unwrap();
    let flush = journal.takes("flush", 1);
    shutdown.add_step(Phase::Flush, flush).unwrap();

    shutdown.request("a test");
    let report = shutdown.run().await;

    assert_eq!(report.exit_code(), 124, "{report}");
    assert_eq!(report.still_running, ["the task `mail`"]);
    assert!(journal.lines()[1].ends_with("flush ends"));
}
