//! The tests of `health-lag` through its public API.
#![allow(
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::disallowed_methods,
    reason = "tests spawn what they stop, read the paused clock, and give up in the end"
)]

mod acting;
mod alerts;
mod attached;
mod check;
mod evidence;
mod followers;
#[cfg(target_os = "linux")]
mod leaks;
mod limits;
mod memory;
mod metrics;
#[cfg(feature = "openraft")]
mod monitored;
#[cfg(feature = "openraft")]
mod openraft;
mod polling;
mod recording;
mod section;
mod status;
mod threads;
mod throttle_simulation;
mod time;

use std::time::Duration;

use health_core::Health;
use health_lag::{Condition, Follower, FollowerStatus, LagMonitor, Sample};

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A running node, and its monitor.
fn started() -> (Health, LagMonitor) {
    let health = Health::new();
    health.start().unwrap();
    let monitor = LagMonitor::new(&health).unwrap();
    (health, monitor)
}

/// A monitor without a background task.
fn unstarted() -> LagMonitor {
    LagMonitor::new(&Health::new()).unwrap()
}

/// A monitor of one follower.
fn one_follower() -> (LagMonitor, Follower) {
    let monitor = unstarted();
    let follower = monitor.follower_at("b", Duration::ZERO).unwrap();
    (monitor, follower)
}

/// Pushes a sample at `second`.
fn push(follower: &Follower, second: u64, leader: u64, applied: u64) {
    follower
        .push_at(secs(second), Sample::new(leader, applied))
        .unwrap();
}

fn status(follower: &Follower, second: u64) -> FollowerStatus {
    follower.status_at(secs(second)).unwrap()
}

/// The names of the conditions.
fn conditions(status: &FollowerStatus) -> Vec<&'static str> {
    status.conditions.iter().map(Condition::name).collect()
}

/// The log of alerts, as `follower kind:event`.
fn alert_log(monitor: &LagMonitor) -> Vec<String> {
    let alerts = monitor.alerts().since(1).alerts;
    let words = alerts
        .iter()
        .map(|it| format!("{} {}:{}", it.follower, it.kind.name(), it.event.name()));
    words.collect()
}
