//! Calls that promise cancel safety, cancelled by a timeout.

use std::sync::Arc;

use health_core::extension::{Command, Role};
use health_core::{CheckExt, EventKind, Health, ReporterSpec};
use serde_json::{Value, json};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{sleep, timeout};

use crate::support::{Meter, check, metered, secs, settle};

#[tokio::test(start_paused = true)]
async fn the_run_of_a_cancelled_run_now_continues() {
    let health = Health::new();
    let meter = Meter::default();
    let slow = metered("slow", &meter, || sleep(secs(2)));
    let slow = slow.timeout(secs(5)).initial_delay(secs(60));
    health.register(slow).unwrap();
    health.start().unwrap();

    assert!(timeout(secs(1), health.run_now("slow")).await.is_err());

    sleep(secs(2)).await;
    assert!(check(&health, "slow").is_healthy());
    assert_eq!(meter.runs(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_wait_neither_closes_the_streams_nor_misses_their_end() {
    let health = Health::new();
    let mut closed = Box::pin(health.streams_closed());

    assert!(timeout(secs(1), health.streams_closed()).await.is_err());
    assert!(timeout(secs(1), &mut closed).await.is_err());

    health.close_streams();
    timeout(secs(1), closed).await.unwrap();
    timeout(secs(1), health.streams_closed()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_wait_for_an_event_loses_none() {
    let health = Health::new();
    let db = health.register_reporter(ReporterSpec::new("db")).unwrap();
    db.set_healthy();
    health.start().unwrap();
    settle().await;
    let mut events = health.subscribe();

    let mut call = Box::pin(events.next());
    assert!(timeout(secs(1), &mut call).await.is_err());
    db.set_unhealthy("connection refused");
    drop(call);

    let mut transitions = 0;
    while let Ok(Some(event)) = timeout(secs(1), events.next()).await {
        transitions += u32::from(matches!(event.kind, EventKind::Transition { .. }));
    }
    assert_eq!(transitions, 1);
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_command_drops_its_handler() {
    let (jobs, queue) = mpsc::unbounded_channel();
    let queue = Arc::new(Mutex::new(queue));
    let command = Command::new("take", Role::Operator, move |_, _: Value| {
        let queue = Arc::clone(&queue);
        async move { Ok(queue.lock().await.recv().await) }
    });
    let take = || timeout(secs(1), command.run("ada", json!({})));

    assert!(take().await.is_err());

    // A handler that kept running would take this job.
    jobs.send(7).unwrap();
    assert_eq!(take().await, Ok(Ok(json!(7))));
}
