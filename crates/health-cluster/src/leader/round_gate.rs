//! Finds a moment in which no round runs, so that a handover interrupts none.

use std::mem::DropGuard;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

/// A job waits for other rounds once in this many of its holds, so a long round hardly slows it.
const HOLD_INTERVAL: u32 = 6;

/// Counts the running rounds. While the gate is closed, new rounds wait for a limited time.
#[derive(Debug, Default)]
pub(crate) struct RoundGate(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    running: usize,
    is_closed: bool,
}

impl RoundGate {
    /// Closes the gate until the returned guard is dropped.
    pub(crate) fn close(&self) -> impl Drop {
        self.0.send_modify(|state| state.is_closed = true);
        DropGuard::new(self, |gate| {
            gate.0.send_modify(|state| state.is_closed = false);
        })
    }

    /// Waits until no round runs, and calls `act` before another one can start. Cancel safe.
    pub(crate) async fn when_idle<T>(&self, act: impl FnOnce() -> T) -> T {
        let mut changes = self.0.subscribe();
        // The borrowed state keeps `Entrance::enter` from changing it.
        let _idle = changes.wait_for(|state| state.running == 0).await;
        act()
    }

    /// Returns the entrance of a job whose rounds wait for at most `hold`.
    pub(super) fn entrance(&self, hold: Duration) -> Entrance<'_> {
        Entrance {
            gate: self,
            hold,
            next_hold: Duration::ZERO,
        }
    }
}

/// Admits the rounds of one job.
pub(super) struct Entrance<'a> {
    gate: &'a RoundGate,
    hold: Duration,
    next_hold: Duration,
}

impl<'a> Entrance<'a> {
    /// Counts a round as running until the returned guard is dropped. Cancel safe.
    pub(super) async fn enter(&mut self, now: Duration) -> impl Drop + use<'a> {
        let mut changes = self.gate.0.subscribe();
        let must_wait = {
            let state = changes.borrow();
            state.is_closed && (state.running == 0 || now >= self.next_hold)
        };
        if must_wait {
            self.next_hold = now + self.hold * HOLD_INTERVAL;
            let _ = timeout(self.hold, changes.wait_for(|state| !state.is_closed)).await;
        }

        self.gate.0.send_modify(|state| state.running += 1);
        DropGuard::new(self.gate, |gate| {
            gate.0.send_modify(|state| state.running -= 1);
        })
    }
}
