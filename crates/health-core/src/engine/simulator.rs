//! Tests the engine with random schedules, without a runtime and without a clock.
//!
//! A schedule registers checks and reporters, lets them fail, hang and answer late, and starts and
//! stops the node. After each step, the engine must agree with a model that keeps its own statuses
//! and lifecycle.

mod invariants;
mod model;
mod schedule;

use std::panic::catch_unwind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use schedule::Schedule;

#[test]
fn schedules() {
    run(300);
}

#[test]
#[ignore = "takes minutes; `cargo xtask simulate` runs it"]
fn marathon() {
    run(1_000_000);
}

/// Runs schedules, on all processors. `HEALTH_SIM_RUNS` sets their number, `HEALTH_SIM_SEED` the
/// first seed.
fn run(default_runs: u64) {
    let variable = |name: &str, default| match std::env::var(name) {
        Ok(value) => value.parse().expect(name),
        Err(_) => default,
    };
    let first = variable("HEALTH_SIM_SEED", 1);
    let end = first + variable("HEALTH_SIM_RUNS", default_runs);
    let next = AtomicU64::new(first);
    let worker = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= end {
                return;
            }
            if catch_unwind(|| Schedule::new(seed).run()).is_err() {
                next.store(end, Ordering::Relaxed);
                panic!("to repeat it: cargo xtask simulate --runs 1 --seed {seed}");
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(worker);
        }
    });
}
