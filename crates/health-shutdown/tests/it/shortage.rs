//! The system refuses threads for a while.

use health_shutdown::{Phase, Step};
use health_testkit::harness::alone;
use health_testkit::shortage::without_threads;

use crate::journal::{in_process, running};
use crate::log::{read_until, subscribe};

#[test]
fn an_installation_fails_and_can_be_repeated() {
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn test() {
        let (health, shutdown) = running();

        let error = without_threads(async { shutdown.install() })
            .await
            .unwrap_err()
            .to_string();
        assert!(
            error.starts_with("cannot start a background thread: "),
            "{error}"
        );

        assert!(in_process(&health).install().is_ok());
    }
    alone("shortage::an_installation_fails_and_can_be_repeated", test);
}

#[test]
fn a_step_without_a_thread_fails_and_is_logged() {
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn test() {
        let (_subscriber, lines) = subscribe();
        let shutdown = running().1.install().unwrap();
        let step = Step::thread("sync", |_| {});
        shutdown.add_step(Phase::Flush, step).unwrap();

        let report = without_threads(async {
            shutdown.request("a test");
            shutdown.run().await
        })
        .await;

        assert_eq!(report.exit_code(), 71, "{report}");
        let log = read_until(&lines, "a shutdown step failed");
        assert!(log.contains("shutting down"), "{log}");
        assert!(log.contains("cannot start a thread for the step"), "{log}");
    }
    alone(
        "shortage::a_step_without_a_thread_fails_and_is_logged",
        test,
    );
}
