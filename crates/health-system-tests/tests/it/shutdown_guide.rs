//! Runs the code of `docs/shutdown.md` for tasks that a service already has.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use health_core::Health;

include!(concat!(env!("OUT_DIR"), "/adopt.rs"));

mod tracker {
    include!(concat!(env!("OUT_DIR"), "/tracker.rs"));

    pub(super) fn attach(shutdown: &Shutdown) -> TaskTracker {
        let tasks = TaskTracker::new();
        wait_for(tasks.clone(), shutdown).unwrap();
        tasks
    }
}

#[tokio::test(start_paused = true)]
async fn an_adopted_task_is_cancelled_and_a_spawned_one_finishes() {
    let health = Health::new();
    let shutdown = Shutdown::new(&health).unwrap();
    adopt(&shutdown).unwrap();
    let tasks = tracker::attach(&shutdown);
    health.start().unwrap();
    sleep(Duration::from_mins(5)).await;
    assert!(!shutdown.is_announced());

    let is_sent = Arc::new(AtomicBool::new(false));
    let sent = Arc::clone(&is_sent);
    tasks.spawn(async move {
        sleep(Duration::from_secs(12)).await;
        sent.store(true, Ordering::Relaxed);
    });
    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), 0, "{report}");
    assert!(is_sent.load(Ordering::Relaxed));
}
