//! The kinds of steps: closures, tasks and threads.

use std::time::Duration;

use health_shutdown::{Phase, Step, StepReport, StepResult};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::journal::running;

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Runs a shutdown of one step.
async fn run(step: Step) -> StepReport {
    let (_health, shutdown) = running();
    let shutdown = shutdown.drain_delay(Duration::ZERO).install().unwrap();
    shutdown.add_step(Phase::StopServices, step).unwrap();
    shutdown.request("a test");
    shutdown.run().await.steps.remove(0)
}

/// The result and the error.
async fn outcome(step: Step) -> (StepResult, String) {
    let report = run(step).await;
    (report.result.unwrap(), report.error.unwrap_or_default())
}

#[tokio::test(start_paused = true)]
async fn an_error_that_panics_when_it_is_displayed_is_a_panic() {
    #[derive(Debug)]
    struct Panics;
    impl std::fmt::Display for Panics {
        fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            panic!("in an error")
        }
    }
    impl std::error::Error for Panics {}

    let step = Step::new("fails", |_| async { Err(Panics.into()) });
    let expected = (StepResult::Panicked, "in an error".to_owned());
    assert_eq!(outcome(step).await, expected);
}

#[tokio::test(start_paused = true)]
async fn an_error_is_reported_with_its_causes() {
    #[derive(Debug, thiserror::Error)]
    #[error("transport error")]
    struct Transport(#[source] std::io::Error);

    let step = Step::new("http", |_| async {
        Err(Transport(std::io::Error::other("address in use")).into())
    });
    let expected = "transport error: address in use".to_owned();
    assert_eq!(outcome(step).await, (StepResult::Failed, expected));
}

#[tokio::test(start_paused = true)]
async fn a_task_ends_when_its_token_is_cancelled_or_is_aborted() {
    let token = CancellationToken::new();
    let task = tokio::spawn(token.clone().cancelled_owned());
    let step = Step::task("worker", token, task);
    assert_eq!(run(step).await.result, Some(StepResult::Done));

    let task = tokio::spawn(std::future::pending::<()>());
    let handle = task.abort_handle();
    let step = Step::task("worker", CancellationToken::new(), task);
    let report = run(step.deadline(millis(100))).await;
    assert_eq!(report.result, Some(StepResult::Aborted));
    while !handle.is_finished() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_result_of_a_task_is_that_of_its_step() {
    let token = CancellationToken::new();
    let task = tokio::spawn(async { Err::<(), _>("lost the last batch") });
    let step = Step::task("worker", token.clone(), task);
    let expected = (StepResult::Failed, "lost the last batch".to_owned());
    assert_eq!(outcome(step).await, expected);

    let task = tokio::spawn(async { panic!("long before the shutdown") });
    while !task.is_finished() {
        tokio::task::yield_now().await;
    }
    let step = Step::task::<(), _>("worker", token.clone(), task);
    let expected = (StepResult::Panicked, "long before the shutdown".to_owned());
    assert_eq!(outcome(step).await, expected);

    let task = tokio::spawn(std::future::pending::<()>());
    task.abort();
    let step = Step::task("worker", token, task);
    assert_eq!(run(step).await.result, Some(StepResult::Done));
}

#[tokio::test(start_paused = true)]
async fn the_tasks_of_a_tracker_are_awaited() {
    let (token, tracker) = (CancellationToken::new(), TaskTracker::new());
    for _ in 0..10 {
        let token = token.clone();
        tracker.spawn(async move {
            token.cancelled().await;
            tokio::time::sleep(millis(700)).await;
        });
    }
    let report = run(Step::tasks("pool", token, tracker.clone())).await;
    assert_eq!(report.result, Some(StepResult::Done));
    assert!(tracker.is_empty());
    assert!(report.elapsed.unwrap() >= millis(700));
}

#[tokio::test]
async fn a_thread_may_block() {
    let (sender, receiver) = std::sync::mpsc::channel::<()>();
    let reader = std::thread::spawn(move || receiver.recv());
    let step = Step::thread("reader", move |_| {
        drop(sender);
        reader
            .join()
            .map(drop)
            .map_err(|_| "the reader panicked".into())
    });
    assert_eq!(run(step).await.result, Some(StepResult::Done));

    let step = Step::thread("panics", |_| assert!(std::thread::panicking()));
    let report = run(step).await;
    assert_eq!(report.result, Some(StepResult::Panicked));
    assert!(format!("{report:?}").contains("assertion failed"));

    let (_sender, never) = std::sync::mpsc::channel::<()>();
    let step = Step::thread("hangs", move |_| assert!(never.recv().is_ok()));
    let report = run(step.deadline(millis(50))).await;
    assert_eq!(report.result, Some(StepResult::Aborted));
}
