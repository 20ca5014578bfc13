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
mod broken_log;
mod bulk_writes;
mod check;
mod custom_source;
mod epochs;
mod evidence;
mod far_behind;
mod first_pass;
mod followers;
#[cfg(target_os = "linux")]
mod leaks;
mod limits;
mod memory;
mod metrics;
mod new_monitor;
mod paging;
mod polling;
mod prediction;
mod recording;
mod reports;
mod routing_simulation;
mod scenario;
mod section;
mod several_sources;
mod status;
mod switchover;
mod threads;
mod throttle_simulation;
mod time;

use std::cell::Cell;
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use health_core::Health;
use health_lag::{Condition, Follower, FollowerStatus, LagError, LagMonitor, LagOptions, Sample};
use tokio::time::{Instant, advance};

thread_local! {
    /// When the test last created a monitor without a background task.
    static ORIGIN: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Moves the paused clock to `at` after the creation of the monitor. No task runs meanwhile.
fn advance_to(at: Duration) {
    let target = ORIGIN.get().unwrap() + at;
    // The first poll moves the clock; the second would only follow a yield.
    let step = pin!(advance(target - Instant::now()));
    let _ = step.poll(&mut Context::from_waker(Waker::noop()));
    assert_eq!(Instant::now(), target, "the time is in the past");
}

/// Moves the paused clock, and then calls the follower.
trait At {
    fn push_at(&self, at: Duration, sample: Sample) -> Result<(), LagError>;
    fn push_lag_at(&self, at: Duration, lag: f64, entries: u64) -> Result<(), LagError>;
}

impl At for Follower {
    fn push_at(&self, at: Duration, sample: Sample) -> Result<(), LagError> {
        advance_to(at);
        self.push(sample)
    }

    fn push_lag_at(&self, at: Duration, lag: f64, entries: u64) -> Result<(), LagError> {
        advance_to(at);
        self.push_lag(Duration::from_secs_f64(lag), entries)
    }
}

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
    unstarted_with(LagOptions::default())
}

fn unstarted_with(options: LagOptions) -> LagMonitor {
    ORIGIN.set(Some(Instant::now()));
    LagMonitor::with_options(&Health::new(), options).unwrap()
}

/// A monitor of one follower.
fn one_follower() -> (LagMonitor, Follower) {
    let monitor = unstarted();
    let follower = monitor.register_follower("b").unwrap();
    (monitor, follower)
}

/// Pushes a sample at `second`.
fn push(follower: &Follower, second: u64, leader: u64, applied: u64) {
    follower
        .push_at(secs(second), Sample::new(leader, applied))
        .unwrap();
}

fn status(follower: &Follower, second: u64) -> FollowerStatus {
    advance_to(secs(second));
    follower.status().unwrap()
}

/// The names of the conditions.
fn conditions(status: &FollowerStatus) -> Vec<&'static str> {
    status.conditions.iter().map(Condition::as_str).collect()
}

/// The list of alerts, as `follower kind:event`.
fn alert_log(monitor: &LagMonitor) -> Vec<String> {
    let alerts = monitor.alerts();
    let words = alerts.iter().map(|alert| {
        format!(
            "{} {}:{}",
            alert.follower,
            alert.kind.as_str(),
            alert.event.as_str()
        )
    });
    words.collect()
}
