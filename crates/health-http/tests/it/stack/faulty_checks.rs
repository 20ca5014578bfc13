//! Hundreds of checks, a third of them hanging, panicking, blocking or flooding: the server
//! answers, the others go on, and nothing is left behind.

use std::panic;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_core::{
    CheckExt, CheckState, CheckStatus, Health, Outcome, Registration, blocking_fn, check_fn,
    integration::util::{MAX_DETAILS, MAX_MESSAGE},
    model::Cause,
};
use health_testkit::harness::{alone, until};

use super::node::{Placement, runtime, serve};
use crate::client::{Client, get};

const CHECKS: usize = 300;
const INTERVAL: Duration = Duration::from_millis(400);
/// The timeout of the checks that never end. It is too short for the others on a busy machine.
const TIMEOUT: Duration = Duration::from_millis(300);
const MIN_RUNS: u64 = 3;

#[test]
fn faulty_checks_harm_no_others_and_release_their_threads() {
    alone(
        "stack::faulty_checks::faulty_checks_harm_no_others_and_release_their_threads",
        run_rounds,
    );
}

/// Counts the threads and descriptors of the whole process.
fn run_rounds() {
    // Some hundred checks panic on purpose.
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if info.payload_as_str() != Some(PANIC) {
            report(info);
        }
    }));
    let entries = |path: &str| std::fs::read_dir(path).unwrap().count();
    let count = || (entries("/proc/self/task"), entries("/proc/self/fd"));

    // The first round creates what is kept for the whole process.
    round(CHECKS / 6, Placement::own_thread());
    // The main thread and this one.
    until("the threads of the first round to end", || count().0 == 2);
    let before = count();
    for placement in Placement::both() {
        round(CHECKS, placement);
    }
    until("threads and descriptors to be released", || {
        count() == before
    });
}

const PANIC: &str = "a check that panics on purpose";

/// What a check does, by its number. Two thirds are healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Behaviour {
    Healthy,
    Hangs,
    Panics,
    Blocks,
    Floods,
}

impl Behaviour {
    fn from_number(number: usize) -> Self {
        match number % 12 {
            0 => Self::Hangs,
            3 => Self::Panics,
            6 => Self::Blocks,
            9 => Self::Floods,
            _ => Self::Healthy,
        }
    }
}

fn name(number: usize) -> String {
    format!("{:?}-{number}", Behaviour::from_number(number)).to_lowercase()
}

fn check(number: usize, gate: &Arc<Mutex<Receiver<()>>>) -> Registration {
    let name = name(number);
    let check = match Behaviour::from_number(number) {
        Behaviour::Healthy => check_fn(name, |_| async { true }),
        Behaviour::Hangs => check_fn(name, |_| std::future::pending::<()>()).timeout(TIMEOUT),
        Behaviour::Panics => check_fn(name, |_| async { panics() }),
        Behaviour::Blocks => {
            let gate = Arc::clone(gate);
            blocking_fn(name, move |_| {
                // Blocks until the end of the round.
                let _ = gate.lock().unwrap().recv();
            })
            .timeout(TIMEOUT)
        }
        Behaviour::Floods => check_fn(name, |_| async {
            let mut outcome = Outcome::healthy().with_message("x".repeat(10_000));
            for key in 0..50 {
                outcome = outcome.detail(format!("key-{key}"), "y".repeat(200));
            }
            outcome
        }),
    };
    check.interval(INTERVAL)
}

fn panics() -> Outcome {
    panic::panic_any(PANIC)
}

fn round(checks: usize, placement: Placement) {
    let (open, gate): (Sender<()>, _) = channel();
    let gate = Arc::new(Mutex::new(gate));
    let health = Health::new();
    for number in 0..checks {
        health.register(check(number, &gate)).unwrap();
    }
    let runtime = runtime(2);
    let (handle, address) = serve(&runtime, &health, placement);
    until("a running node", || get(address, "/ready").status == 200);

    let mut keep_alive = Client::connect(address);
    let state = |number| health.check_state(&name(number)).unwrap();
    until("the expected state of each check", || {
        // No faulty check is critical, so the node stays ready.
        for path in ["/ready", "/live", "/startup"] {
            assert_eq!(keep_alive.get(path).status, 200, "{path}");
        }
        assert_eq!(get(address, "/ready").status, 200);
        (0..checks).all(|number| as_expected(number, &state(number)))
    });
    for number in (0..checks).filter(|number| Behaviour::from_number(*number) == Behaviour::Healthy)
    {
        let history = health.history(&name(number)).unwrap();
        let failure = history
            .entries
            .iter()
            .find(|entry| entry.cause != Cause::Reported);
        assert!(failure.is_none(), "{}: {failure:?}", name(number));
    }
    let report = keep_alive.get("/health");
    assert_eq!(report.status, 200);
    assert!(report.body.len() <= checks * (MAX_DETAILS + MAX_MESSAGE + 1_024));
    let report = report.json();
    assert_eq!(report["status"], "degraded");
    assert_eq!(report["checks"].as_object().unwrap().len(), checks);

    drop(keep_alive);
    runtime.block_on(async {
        handle.close().await;
        health.stop().await;
    });
    drop(open);
}

fn as_expected(number: usize, check: &CheckState) -> bool {
    let status = |status, cause| check.status() == status && check.cause() == cause;
    match Behaviour::from_number(number) {
        Behaviour::Healthy => {
            check.runs() >= MIN_RUNS && status(CheckStatus::Healthy, Cause::Reported)
        }
        Behaviour::Hangs => status(CheckStatus::Unhealthy, Cause::Timeout),
        Behaviour::Panics => status(CheckStatus::Unhealthy, Cause::Panic),
        Behaviour::Blocks => {
            status(CheckStatus::Unhealthy, Cause::Timeout)
                && check.message().contains("still running")
        }
        Behaviour::Floods => {
            status(CheckStatus::Healthy, Cause::Reported)
                && check.details_dropped() > 0
                && check.message().len() <= MAX_MESSAGE
        }
    }
}
