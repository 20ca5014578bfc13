//! The termination log.

use health_core::ReporterSpec;
use health_shutdown::{Phase, Step};
use health_testkit::harness::until;

use crate::journal::running;

#[tokio::test(start_paused = true)]
async fn it_names_the_failing_liveness_check_at_the_beginning_and_at_the_end() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = || std::fs::read_to_string(&file).unwrap();
    let (health, shutdown) = running();
    let shutdown = shutdown.termination_log(file.path()).install().unwrap();
    for name in ["a", "b", "c"] {
        let step = Step::new(name, |_| async { Err("é".repeat(5_000).into()) });
        shutdown.add_step(Phase::Flush, step).unwrap();
    }
    let reporter = health
        .register_reporter(ReporterSpec::new("loop").live())
        .unwrap();
    reporter.set_unhealthy("deadlock");
    shutdown.request("a test");
    until("the first text", || text().contains("a test"));
    assert!(text().contains("check `loop`: deadlock"), "{}", text());
    let report = shutdown.run().await;
    assert_eq!(report.liveness_failures, ["check `loop`: deadlock"]);
    until("the final text", || text().contains("exit code 71"));
    assert!(text().contains("check `loop`: deadlock") && text().len() <= 4096);
}

#[tokio::test(start_paused = true)]
async fn it_is_never_created() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("termination-log");
    let shutdown = running().1.termination_log(&path).install().unwrap();
    shutdown.request("a test");
    assert_eq!(shutdown.run().await.exit_code(), 0);
    assert!(!path.exists());
}
