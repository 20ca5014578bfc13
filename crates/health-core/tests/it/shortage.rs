//! The system refuses threads for a while.

use std::fs;
use std::time::Duration;

use health_core::integration::shutdown::{runtime_stall, watch_runtime};
use health_core::{Health, Probe};
use health_testkit::harness::{alone, until, until_async};
use health_testkit::log::Log;
use health_testkit::shortage::without_threads;
use tokio::runtime::Handle;

#[test]
fn the_maintenance_file_is_still_watched() {
    // A read that waits for a thread keeps paused time from advancing.
    #[tokio::main(flavor = "current_thread")]
    async fn test() {
        let log = Log::default();
        let _capture = log.capture();
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("maintenance");
        fs::write(&path, "").unwrap();
        let health = Health::builder().maintenance_file(&path).build();
        health.start().unwrap();

        let has_warned = || log.text().contains("cannot check for the maintenance file");
        without_threads(until_async("the warning", has_warned)).await;
        assert!(!health.verdict(Probe::Ready).passing);

        fs::remove_file(&path).unwrap();
        until_async("readiness", || health.verdict(Probe::Ready).passing).await;
    }
    alone("shortage::the_maintenance_file_is_still_watched", test);
}

#[test]
fn a_second_attempt_watches_the_runtime() {
    #[tokio::main(flavor = "current_thread")]
    async fn test() {
        let health = Health::new();
        let refused = without_threads(async { watch_runtime(&health, Handle::current()) }).await;
        assert!(refused.is_err());

        watch_runtime(&health, Handle::current()).unwrap();
        // This wait blocks the only thread of the runtime.
        until("the stall", || runtime_stall(&health) > Duration::ZERO);
    }
    alone("shortage::a_second_attempt_watches_the_runtime", test);
}
