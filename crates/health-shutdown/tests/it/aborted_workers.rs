//! The notice that a worker gets before it is aborted, and what the report then says.

use std::future::{pending, ready};

use health_core::BoxError;
use health_core::integration::extensions::extension_json;
use health_shutdown::{Phase, Shutdown, Step, Worker};
use tokio::time::sleep;

use crate::journal::{Journal, running};
use crate::secs;

fn add_flush(shutdown: &Shutdown) {
    let flush = Step::new("flush", |_| ready(()));
    shutdown.add_step(Phase::Flush, flush).unwrap();
}

/// Spawns a worker that hangs in an attempt, and takes 1 s to save its jobs when it is out of time.
fn spawn_saver(shutdown: &Shutdown, timeout: u64) -> Journal {
    let journal = Journal::new();
    let notes = journal.clone();
    let work = |worker: Worker| async move {
        tokio::select! {
            _ = worker.attempt("store", pending::<()>()) => {}
            () = worker.out_of_time() => notes.note("notice"),
        }
        sleep(secs(1)).await;
        notes.note("saved");
    };
    shutdown.spawn_worker("jobs", secs(timeout), work).unwrap();
    journal
}

#[tokio::test(start_paused = true)]
async fn a_worker_has_time_to_save_its_jobs_even_after_a_stuck_server() {
    for (has_stuck_server, has_flush, expected, exit_code) in [
        (false, false, ["22.5 notice", "23.5 saved"], 0),
        (false, true, ["17.5 notice", "18.5 saved"], 0),
        (true, false, ["22.5 notice", "23.5 saved"], 124),
        (true, true, ["21.5 notice", "22.5 saved"], 124),
    ] {
        let shutdown = running().1.install().unwrap();
        let journal = spawn_saver(&shutdown, 60);
        if has_stuck_server {
            shutdown.spawn_server("api", |_| pending::<()>()).unwrap();
        }
        if has_flush {
            add_flush(&shutdown);
        }

        shutdown.request("a test");
        let report = shutdown.run().await;
        assert_eq!(journal.lines(), expected, "{report}");
        assert_eq!(report.exit_code(), exit_code, "{report}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_hung_worker_has_time_to_save_its_jobs() {
    let shutdown = running().1.install().unwrap();
    let journal = spawn_saver(&shutdown, 10);
    assert_eq!(shutdown.run().await.exit_code(), 70);
    assert_eq!(journal.lines(), ["101.0 notice", "102.0 saved"]);
}

async fn fail(worker: &Worker, error: &'static str) {
    let job = ready(Err::<(), BoxError>(error.into()));
    worker.attempt("store", job).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn the_report_quotes_the_last_failure_unless_it_is_repaired_and_no_endpoint_does() {
    const ERROR: &str = "no table `salaries` in postgres://app:hunter2@db/shop";

    for (next, explanation) in [
        ("waits", "was outside of an attempt; it had failed to store"),
        (
            "retries",
            "was in an attempt to store; it had failed to store",
        ),
        (
            "recovers",
            "was outside of an attempt; if its channel still had a sender, drop that sender",
        ),
    ] {
        let (health, shutdown) = running();
        let shutdown = shutdown.install().unwrap();
        let work = move |worker: Worker| async move {
            fail(&worker, "an older error").await;
            fail(&worker, ERROR).await;
            match next {
                "retries" => _ = worker.attempt("store", pending::<()>()).await,
                "recovers" => _ = worker.attempt("store", ready(())).await,
                _ => {}
            }
            pending::<()>().await;
        };
        shutdown.spawn_worker("jobs", secs(60), work).unwrap();
        let slow = Step::new("flush", |_| sleep(secs(2)));
        shutdown.add_step(Phase::Flush, slow).unwrap();

        shutdown.request("a test");
        let during_flush = async {
            sleep(secs(21)).await;
            extension_json(&health, "shutdown").unwrap().to_string()
        };
        let (report, served) = tokio::join!(shutdown.run(), during_flush);

        let text = report.to_string();
        assert!(text.contains(explanation), "{text}");
        let is_quoted = text.contains("store: no table `salaries`");
        assert_eq!(is_quoted, next != "recovers", "{text}");
        assert!(!text.contains("hunter2"), "{text}");
        assert!(served.contains(explanation), "{served}");
        assert!(!served.contains("salaries"), "{served}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_report_quotes_the_last_failure_of_a_hung_worker_and_no_endpoint_does() {
    let (health, shutdown) = running();
    let shutdown = shutdown.install().unwrap();
    let work = |worker: Worker| async move {
        fail(&worker, "no table `salaries`").await;
        worker.attempt("connect", pending::<()>()).await
    };
    shutdown.spawn_worker("jobs", secs(10), work).unwrap();

    shutdown.announced().await;
    let served = extension_json(&health, "shutdown").unwrap().to_string();
    assert!(served.contains("trying to connect"), "{served}");
    assert!(!served.contains("salaries"), "{served}");
    let text = shutdown.run().await.to_string();
    assert!(text.contains("store: no table `salaries`"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn the_report_says_that_the_deadline_passed_only_if_it_did() {
    for (has_flush, summary) in [
        (false, "the deadline passed; the shutdown took 25 s"),
        (
            true,
            "the step `jobs` was aborted at its deadline; the shutdown took 20 s",
        ),
    ] {
        let shutdown = running().1.install().unwrap();
        let work = |_| pending::<()>();
        shutdown.spawn_worker("jobs", secs(60), work).unwrap();
        if has_flush {
            add_flush(&shutdown);
        }

        shutdown.request("a test");
        let text = shutdown.run().await.to_string();
        let expected = "shut down with exit code 124: requested by the service (a test)";
        assert!(
            text.starts_with(&format!("{expected}; {summary}\n")),
            "{text}"
        );
    }
}
