//! `Shutdown::fail` stops the servers at once, and gives exit code 70.

use std::assert_matches;

use health_core::integration::extensions::extension_json;
use health_core::{Outcome, Probe, ReporterSpec};
use health_shutdown::{Phase, Reason, Shutdown};
use tokio::time::sleep;

use crate::critical::{VetoingExtension, policy};
use crate::journal::{Journal, counter, running};
use crate::log::{assert_one_line, read_until, subscribe};
use crate::secs;

const ERROR: &str = "the index at redis://:hunter2@cache is corrupt";
const REDACTED: &str = "the index at redis://***@cache is corrupt";

fn lines_with_the_error(log: &str) -> Vec<String> {
    let lines = log.lines().filter(|line| line.contains("the index"));
    lines.map(str::to_owned).collect()
}

#[tokio::test(start_paused = true)]
async fn a_fatal_error_asks_no_guard_and_is_logged_but_not_served() {
    let (_subscriber, lines) = subscribe();
    let (health, shutdown) = running();
    health.attach("guard", VetoingExtension).unwrap();
    let shutdown = shutdown.on_critical_failure(policy()).install().unwrap();
    shutdown.fail(std::io::Error::other(ERROR));
    assert!(!health.verdict(Probe::Ready).passing);
    let served = extension_json(&health, "shutdown").unwrap();
    assert_eq!(served["reason"]["kind"], "fatal");
    assert!(!served.to_string().contains("index"), "{served}");

    let report = shutdown.run().await;
    assert_eq!((report.exit_code(), counter(&health, "vetoes")), (70, 0));
    assert_matches!(&report.reason, Reason::Fatal(text) if text.ends_with(REDACTED));
    let log = read_until(&lines, "shutting down");
    assert_one_line(&lines_with_the_error(&log), &["ERROR", REDACTED]);
}

#[tokio::test(start_paused = true)]
async fn the_first_reason_counts_and_a_later_fatal_error_is_still_logged() {
    for first in ["requested", "worker `ingest`"] {
        let (_subscriber, lines) = subscribe();
        let (health, shutdown) = running();
        health.attach("guard", VetoingExtension).unwrap();
        let shutdown = shutdown.on_critical_failure(policy()).install().unwrap();
        if first == "requested" {
            shutdown.request("a test");
        } else {
            // The guard delays the restart of this worker.
            let spawned = shutdown.spawn_worker("ingest", secs(20), |_| async {});
            spawned.unwrap();
            sleep(secs(5)).await;
        }
        shutdown.fail(ERROR);
        let served = extension_json(&health, "shutdown").unwrap();
        assert!(!served.to_string().contains("index"), "{served}");

        let report = shutdown.run().await;
        assert_eq!(
            (report.exit_code(), report.elapsed),
            (70, secs(0)),
            "{report}"
        );
        for text in [report.to_string(), serde_json::to_string(&report).unwrap()] {
            assert!(text.contains(REDACTED), "{text}");
        }
        assert!(report.reason.to_string().starts_with(first), "{report}");
        let log = read_until(&lines, "the index");
        assert_one_line(&lines_with_the_error(&log), &["ERROR", REDACTED]);
    }
}

/// Spawns a server that notes when it is asked to stop.
fn spawn_server(shutdown: &Shutdown) -> Journal {
    let journal = Journal::new();
    let notes = journal.clone();
    let server = |stop| async move {
        stop.await;
        notes.note("server stops");
    };
    shutdown.spawn_server("server", server).unwrap();
    journal
}

#[tokio::test(start_paused = true)]
async fn a_fatal_error_stops_the_servers_without_waiting_for_the_delay_or_a_step() {
    let (_health, shutdown) = running();
    let shutdown = shutdown.drain_delay(secs(8)).install().unwrap();
    let journal = spawn_server(&shutdown);
    let deregister = Journal::new().takes("deregister", 3);
    shutdown.add_step(Phase::Announce, deregister).unwrap();

    shutdown.fail(ERROR);
    let report = shutdown.run().await;
    assert_eq!(journal.lines(), ["0.0 server stops"]);
    assert_eq!((report.exit_code(), report.elapsed), (70, secs(3)));
}

#[tokio::test(start_paused = true)]
async fn a_critical_failure_keeps_the_drain_delay() {
    let (health, shutdown) = running();
    let spec = ReporterSpec::new("memory").critical();
    let memory = health.register_reporter(spec).unwrap();
    memory.set_healthy();
    let shutdown = shutdown.on_critical_failure(policy()).install().unwrap();

    memory.report(Outcome::unhealthy("nearly full"));
    shutdown.announced().await;
    let journal = spawn_server(&shutdown);
    assert_eq!(shutdown.run().await.exit_code(), 70);
    assert_eq!(journal.lines(), ["5.0 server stops"]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_fails_after_the_stop_request_gives_70_and_one_that_finishes_gives_0() {
    for (seconds, fails, exit_code, server) in [
        (2, true, 70, "2.0 server stops"),
        (2, false, 0, "5.0 server stops"),
        // `run` has returned by then.
        (9, true, 70, "5.0 server stops"),
        (9, false, 0, "5.0 server stops"),
    ] {
        let (_health, shutdown) = running();
        let shutdown = shutdown.install().unwrap();
        let journal = spawn_server(&shutdown);
        let batch = async {
            sleep(secs(seconds)).await;
            if fails {
                shutdown.fail(ERROR);
            } else {
                shutdown.request("the batch has finished");
            }
        };

        shutdown.request("a test");
        let (report, ()) = tokio::join!(shutdown.run(), batch);
        assert_eq!(report.exit_code(), exit_code, "{report}");
        assert_eq!(journal.lines(), [server]);
    }
}
