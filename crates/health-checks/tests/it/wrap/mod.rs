//! Wrappers, and checks that combine others.

mod leaks;
mod parts;
mod wrappers;

use std::future::pending;
use std::time::Duration;

use health_core::{Outcome, Registration, check_fn};

/// What one run does.
#[derive(Clone, Debug)]
enum Behavior {
    Return(Outcome),
    After(Duration, Outcome),
    Hang,
    Panic,
    /// Hangs, and panics when it is dropped.
    PanicOnDrop,
}

struct PanicsOnDrop;

impl Drop for PanicsOnDrop {
    fn drop(&mut self) {
        panic!("dropped on purpose");
    }
}

/// A check that does `behavior` in each run.
fn part(name: &str, behavior: Behavior) -> Registration {
    check_fn(name, move |_| {
        let behavior = behavior.clone();
        async move {
            match behavior {
                Behavior::Return(outcome) => outcome,
                Behavior::After(pause, outcome) => {
                    tokio::time::sleep(pause).await;
                    outcome
                }
                Behavior::Hang => pending().await,
                Behavior::Panic => panic!("on purpose"),
                Behavior::PanicOnDrop => {
                    let _guard = PanicsOnDrop;
                    pending().await
                }
            }
        }
    })
}

fn healthy() -> Behavior {
    Behavior::Return(Outcome::healthy())
}

fn degraded() -> Behavior {
    Behavior::Return(Outcome::degraded("half"))
}

fn unhealthy() -> Behavior {
    Behavior::Return(Outcome::unhealthy("refused").with_error("10.0.0.7: refused"))
}
