//! A simulated leader and follower, so that the node has a replication lag. Their positions are
//! counters.

use std::time::Duration;

use health_core::Health;
use health_lag::{Follower, LagError, LagMonitor, Sample};
use tokio::sync::watch;

/// The time between two entries of the leader.
const WRITE_INTERVAL: Duration = Duration::from_secs(2);

/// Runs both until the node stops. The follower needs `apply_time` for each entry.
pub(crate) fn start(
    health: &Health,
    lag: &LagMonitor,
    apply_time: Duration,
) -> Result<(), LagError> {
    let follower = lag.register_follower_of("replica", "primary")?;
    push(&follower, 0, 0);
    health.spawn(async move {
        let log = watch::Sender::new(0);
        let applied = watch::Sender::new(0);
        tokio::join!(
            lead(&log, &applied, &follower),
            follow(log.subscribe(), &applied, apply_time, &follower)
        );
    });
    Ok(())
}

async fn lead(log: &watch::Sender<u64>, applied: &watch::Sender<u64>, follower: &Follower) {
    let mut ticks = tokio::time::interval(WRITE_INTERVAL);
    loop {
        ticks.tick().await;
        let written = *log.borrow();
        // The follower reports nothing while it applies an entry.
        let behind = *applied.borrow();
        if behind < written {
            push(follower, written + 1, behind);
        }
        log.send_replace(written + 1);
    }
}

async fn follow(
    mut log: watch::Receiver<u64>,
    applied: &watch::Sender<u64>,
    apply_time: Duration,
    follower: &Follower,
) {
    for entry in 1.. {
        if log.wait_for(|written| *written >= entry).await.is_err() {
            return;
        }
        if !apply_time.is_zero() {
            tokio::time::sleep(apply_time).await;
        }
        applied.send_replace(entry);
        let written = *log.borrow();
        push(follower, written, entry);
    }
}

fn push(follower: &Follower, written: u64, applied: u64) {
    // Fails only for an unregistered follower.
    let _ = follower.push(Sample::new(written, applied));
}
