//! The times that the documents promise, and the cells that cannot be right. Pure.

use super::cell::{Cell, ClientKind, Event, Load, Path};
use super::clock::Clock;
use super::oracle::{Limits, Rule};

/// The documented times are typical ones. A fault may begin up to one interval before a run.
const INTERVAL: f64 = 2.0;
/// The server refuses connections or writes.
const REFUSAL: f64 = 8.0;
/// The server hangs.
const HANG: f64 = 10.0;
/// A slow server or a full pool gets whole timeouts: the run in progress, and three that fail.
const FULL_TIMEOUTS: f64 = 20.0;
/// Only the progress timeout finds the fault.
const NO_PROGRESS: f64 = 71.0;

pub(super) fn limits(cell: Cell, clock: Clock) -> Limits {
    match clock {
        Clock::Real => Limits {
            unready_within: documented_time(cell) + INTERVAL,
            stuck_within: NO_PROGRESS + INTERVAL,
            ready_within: 10.0,
        },
        // CI runs other tests at the same time.
        Clock::Scaled => Limits {
            unready_within: 100.0,
            stuck_within: 100.0,
            ready_within: 30.0,
        },
    }
}

/// How many seconds the check may take to notice that all requests fail.
fn documented_time(cell: Cell) -> f64 {
    let is_slow = cell.path == Path::Slow;
    let is_delayed = is_slow || cell.load.exceeds_capacity();
    match cell.event {
        Event::Kill | Event::Failover if !is_slow => REFUSAL,
        Event::FullMemory | Event::FullVolatileMemory if !is_delayed => REFUSAL,
        Event::BlackHole if cell.path == Path::PgBouncer => NO_PROGRESS,
        Event::BlackHole if !is_delayed => HANG,
        Event::Kill
        | Event::Failover
        | Event::FullMemory
        | Event::FullVolatileMemory
        | Event::BlackHole => FULL_TIMEOUTS,
        _ => NO_PROGRESS,
    }
}

/// Cells that break a rule, and cannot be right.
pub(super) struct Exception {
    applies_to: fn(Cell) -> bool,
    pub(super) rule: Rule,
    /// For how many seconds in all a node may break the rule.
    pub(super) bound: f64,
    pub(super) reason: &'static str,
}

static EXCEPTIONS: [Exception; 2] = [
    Exception {
        applies_to: |cell| {
            cell.event == Event::ChangedPassword
                && cell.client.kind == ClientKind::Pool
                && cell.load == Load::Busy
        },
        rule: Rule::StaysReady,
        bound: 30.0,
        reason: "a pool without a spare connection gives the check only the rejected login",
    },
    Exception {
        applies_to: |cell| cell.event == Event::NewNode && cell.load.exceeds_capacity(),
        rule: Rule::BecomesReady,
        bound: 80.0,
        reason: "a new node has no evidence until its ping has passed the pool's queue",
    },
];

pub(super) fn exception(cell: Cell) -> Option<&'static Exception> {
    EXCEPTIONS.iter().find(|each| (each.applies_to)(cell))
}
