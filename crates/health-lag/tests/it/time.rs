//! Missing samples and due alerts are noticed by the task of the monitor, or when the status is
//! read.

use std::time::Duration;

use health_lag::Sample;
use tokio::time::{advance, sleep};

use crate::{alert_log, secs, started, unstarted};

#[tokio::test(start_paused = true)]
async fn missing_samples_and_confirmed_alerts_are_noticed_in_time() {
    let (_health, monitor) = started();
    let follower = monitor.register_follower("b").unwrap();
    for _ in 0..5 {
        follower.push_lag(Duration::from_secs(1), 3).unwrap();
        sleep(secs(1)).await;
    }
    for _ in 0..3 {
        assert_eq!(alert_log(&monitor), [""; 0]);
        follower.push_lag(Duration::from_secs(6), 3).unwrap();
        sleep(secs(1)).await;
    }
    assert_eq!(alert_log(&monitor), ["b lag:firing"]);
    sleep(secs(8)).await;
    assert_eq!(alert_log(&monitor).len(), 1);
    sleep(secs(2)).await;
    assert_eq!(alert_log(&monitor).last().unwrap(), "b no_data:firing");
}

#[tokio::test(start_paused = true)]
async fn without_the_task_missing_samples_are_noticed_when_the_status_is_read() {
    let monitor = unstarted();
    let follower = monitor.register_follower("b").unwrap();
    follower.push(Sample::new(1, 1)).unwrap();
    advance(secs(31)).await;
    assert_eq!(alert_log(&monitor), [""; 0]);
    assert_eq!(monitor.statistics().no_data, 1);
    assert_eq!(alert_log(&monitor), ["b no_data:firing"]);
}
