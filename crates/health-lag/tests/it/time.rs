//! Missing samples and due alerts are noticed by the task of the monitor, or when the status is
//! read.

use std::time::Duration;

use health_lag::{LagMonitor, NoRuntime, Sample};
use tokio::runtime::{Builder, Handle};
use tokio::time::{advance, sleep};

use crate::{alert_log, secs};

#[tokio::test(start_paused = true)]
async fn missing_samples_and_confirmed_alerts_are_noticed_in_time() {
    let monitor = LagMonitor::new();
    monitor.start().unwrap();
    let follower = monitor.follower("b").unwrap();
    for _ in 0..5 {
        follower.push_lag(1.0, 3).unwrap();
        sleep(secs(1)).await;
    }
    follower.push_lag(6.0, 3).unwrap();
    assert_eq!(alert_log(&monitor), ["b lag:pending"]);
    sleep(secs(3)).await;
    assert_eq!(alert_log(&monitor), ["b lag:pending", "b lag:firing"]);
    sleep(secs(6)).await;
    assert_eq!(alert_log(&monitor).len(), 2);
    sleep(secs(2)).await;
    assert_eq!(alert_log(&monitor).last().unwrap(), "b no_data:firing");
}

#[tokio::test(start_paused = true)]
async fn without_the_task_missing_samples_are_noticed_when_the_status_is_read() {
    let monitor = LagMonitor::new();
    let follower = monitor.follower("b").unwrap();
    follower.push(Sample::new(1, 1)).unwrap();
    advance(secs(31)).await;
    assert_eq!(alert_log(&monitor), [""; 0]);
    assert_eq!(monitor.statistics().no_data, 1);
    assert_eq!(alert_log(&monitor), ["b no_data:firing"]);
}

#[tokio::test(start_paused = true)]
async fn there_is_one_task_and_it_ends_with_the_monitor() {
    let monitor = LagMonitor::new();
    monitor.start().unwrap();
    monitor.start().unwrap();
    let tasks = Handle::current();
    sleep(Duration::from_millis(100)).await;
    assert_eq!(tasks.metrics().num_alive_tasks(), 1);
    drop(monitor);
    sleep(secs(2)).await;
    assert_eq!(tasks.metrics().num_alive_tasks(), 0);
}

#[test]
fn the_task_needs_a_runtime_and_may_be_started_on_another_one() {
    let monitor = LagMonitor::new();
    assert_eq!(monitor.start(), Err(NoRuntime));
    for _ in 0..2 {
        let runtime = Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            monitor.start().unwrap();
            tokio::task::yield_now().await;
            assert_eq!(Handle::current().metrics().num_alive_tasks(), 1);
        });
    }
}
