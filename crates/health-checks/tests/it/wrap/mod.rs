//! Wrappers, and checks that combine others.

mod leaks;
mod parts;
mod wrappers;

use std::future::pending;
use std::time::Duration;

use health_core::{Outcome, Registration, check_fn};

/// What one run does.
#[derive(Clone, Debug)]
enum Act {
    Return(Outcome),
    After(Duration, Outcome),
    Hang,
    Panic,
    /// Hangs, and panics when it is dropped.
    PanicLate,
}

struct PanicsLate;

impl Drop for PanicsLate {
    fn drop(&mut self) {
        panic!("dropped on purpose");
    }
}

/// A check that does `act` in each run.
fn part(name: &str, act: Act) -> Registration {
    check_fn(name, move |_| {
        let act = act.clone();
        async move {
            match act {
                Act::Return(outcome) => outcome,
                Act::After(pause, outcome) => {
                    tokio::time::sleep(pause).await;
                    outcome
                }
                Act::Hang => pending().await,
                Act::Panic => panic!("on purpose"),
                Act::PanicLate => {
                    let _late = PanicsLate;
                    pending().await
                }
            }
        }
    })
}

fn good() -> Act {
    Act::Return(Outcome::healthy())
}

fn half() -> Act {
    Act::Return(Outcome::degraded("half"))
}

fn bad() -> Act {
    Act::Return(Outcome::unhealthy("refused").with_error("10.0.0.7: refused"))
}
