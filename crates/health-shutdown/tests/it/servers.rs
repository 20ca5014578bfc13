//! When servers stop, and how long their requests may take.

use health_shutdown::{Phase, Reason, StepResult, StopSignal};
use tokio::time::{sleep, timeout};

use crate::journal::{Journal, running};
use crate::secs;

#[tokio::test(start_paused = true)]
async fn a_request_may_use_the_deadline_with_or_without_later_steps() {
    for has_step in [false, true] {
        for (request, code, running_then) in [(14, 0, &[][..]), (99, 124, &["server"])] {
            let shutdown = running().1.install().unwrap();
            if has_step {
                shutdown
                    .add_step(Phase::Flush, Journal::new().takes("queue", 2))
                    .unwrap();
            }
            shutdown.request("a test");
            let server = |stop: StopSignal| async move {
                stop.await;
                sleep(secs(request)).await;
            };
            let report = shutdown.serve(server).await;
            assert_eq!(report.exit_code(), code, "{report}");
            assert_eq!(report.still_running, running_then);
            let flushed = report.steps.get(1).and_then(|step| step.result);
            assert_eq!(flushed, has_step.then_some(StepResult::Done));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn servers_and_streams_stop_after_the_drain_delay_or_when_the_run_is_cancelled() {
    for (init, run, expected) in [(0, 99, "5.0 stop"), (9, 99, "9.0 stop"), (0, 1, "1.0 stop")] {
        let (health, shutdown) = running();
        let shutdown = shutdown.install().unwrap();
        let journal = Journal::new();
        let notes = journal.clone();
        shutdown.request("a test");
        sleep(secs(init)).await;
        let serve = shutdown.serve(|stop| async move {
            stop.await;
            health.streams_closed().await;
            notes.note("stop");
        });
        let _ = timeout(secs(run), serve).await;
        assert_eq!(shutdown.run().await.exit_code(), 0);
        assert_eq!(journal.lines(), [expected]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_ends_early_is_the_reason_for_the_shutdown() {
    for how in [
        "failed: a test",
        "panicked: a test",
        "ended before the shutdown",
    ] {
        let shutdown = running().1.install().unwrap();
        let server = |_stop| async move {
            match how {
                "failed: a test" => Err(std::io::Error::other("a test")),
                "panicked: a test" => panic!("a test"),
                _ => Ok(()),
            }
        };
        shutdown.spawn_server("grpc", server).unwrap();
        let report = shutdown.run().await;
        let reason = format!("server `grpc` {how}");
        assert!(report.to_string().contains(&reason), "{report}");
        assert_eq!(report.exit_code(), 71, "{report}");
        assert_eq!(report.reason, Reason::Server(reason));
    }
}

#[tokio::test(start_paused = true)]
async fn the_summary_names_a_failed_server_once_however_long_its_error_is() {
    for length in [10, 10_000] {
        let shutdown = running().1.install().unwrap();
        let server = move |_stop| async move { Err(std::io::Error::other("x".repeat(length))) };
        shutdown.spawn_server("api", server).unwrap();
        let text = shutdown.run().await.to_string();
        let summary = text.lines().next().unwrap();
        assert_eq!(summary.matches("`api`").count(), 1, "{summary}");
    }
}

#[tokio::test(start_paused = true)]
async fn two_servers_that_fail_with_the_same_error_are_both_reported() {
    let shutdown = running().1.install().unwrap();
    for name in ["api", "admin"] {
        let server = |_stop| async { Err(std::io::Error::other("too many open files")) };
        shutdown.spawn_server(name, server).unwrap();
    }
    let text = shutdown.run().await.to_string();
    let summary = text.lines().next().unwrap();
    assert!(
        summary.contains("api") && summary.contains("admin"),
        "{text}"
    );
}
