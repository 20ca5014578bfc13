//! `Shutdown::fail` begins a shutdown with exit code 70.

use health_core::Probe;
use health_core::integration::extension_json;
use health_shutdown::Reason;
use tokio::time::sleep;

use crate::critical::{VetoingExtension, policy};
use crate::journal::{counter, running};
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
    assert!(matches!(&report.reason, Reason::Fatal(text) if text.ends_with(REDACTED)));
    let log = read_until(&lines, "shutting down");
    assert_one_line(&lines_with_the_error(&log), &["ERROR", REDACTED]);
}

#[tokio::test(start_paused = true)]
async fn the_first_reason_counts_and_a_later_fatal_error_is_still_logged() {
    for (first, exit_code) in [("requested", 0), ("worker `ingest`", 70)] {
        let (_subscriber, lines) = subscribe();
        let (health, shutdown) = running();
        health.attach("guard", VetoingExtension).unwrap();
        let shutdown = shutdown.on_critical_failure(policy()).install().unwrap();
        if exit_code == 0 {
            shutdown.request("a test");
        } else {
            // The guard delays the restart of this worker.
            let spawned = shutdown.spawn_worker("ingest", secs(20), |_| async {});
            spawned.unwrap();
            sleep(secs(5)).await;
        }
        shutdown.fail(ERROR);
        let report = shutdown.run().await;
        assert_eq!(report.exit_code(), exit_code, "{report}");
        assert!(report.reason.to_string().starts_with(first), "{report}");
        let log = read_until(&lines, "the index");
        assert_one_line(&lines_with_the_error(&log), &["ERROR", REDACTED]);
    }
}
