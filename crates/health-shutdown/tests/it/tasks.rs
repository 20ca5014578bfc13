//! Tasks that the shutdown waits for like requests.

use std::future::pending;

use health_shutdown::{Phase, Shutdown, Step};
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
