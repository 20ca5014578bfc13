//! Sends real requests through a real client, and asserts that readiness agrees with what the
//! requests experience.
//!
//! Each [`Cell`] of the matrix combines a client, a path, a load and an event, and has separate
//! servers. `cargo xtask soak` runs the whole matrix in real time. CI runs a few cells with a
//! faster [`Clock`].
//!
//! | file | job |
//! |---|---|
//! | `cell.rs` | The axes. |
//! | `plan.rs` | Selects the cells. |
//! | `client.rs` | The traits that a server crate's tests implement. |
//! | `script.rs` | Runs one cell. |
//! | `replica.rs` | The service: its requests and its node. |
//! | `clock.rs` | Real and scaled time. |
//! | `link.rs` | A slow or faulty network. |
//! | `oracle.rs` | Compares readiness with the requests. |
//! | `limits.rs` | The documented times, and the cells that cannot be right. |
//! | `verdict.rs` | The line that is printed for a cell. |
//!
//! To add a client, implement [`Client`], and add its [`Subject`] to the list in its crate's tests.
//! A new kind of server also needs a [`Backend`], a [`ServerKind`], and its rules in `plan.rs`.

mod cell;
mod client;
mod clock;
mod limits;
mod link;
mod oracle;
mod plan;
mod replica;
mod script;
mod verdict;

use std::io::Write as _;
use std::sync::Barrier;
use std::thread;

pub use self::cell::{Cell, ClientKind, Event, Load, Path, Profile, ServerKind};
pub use self::client::{Backend, Client, DedicatedCheck, Failure, Setup, WithDedicatedCheck};
pub use self::clock::Clock;
pub use self::plan::assert_pairs_are_covered;
use self::script::Start;
pub use self::script::Subject;
use self::verdict::Verdict;
use crate::open_files;

/// Selects cells of the matrix: parts of their names, separated by commas.
const CELLS_VARIABLE: &str = "HEALTH_CELLS";
/// About how many sockets a cell has open at once.
const FILES_PER_CELL: usize = 100;

/// Runs the matrix of these clients in real time.
pub fn run_matrix(subjects: &[Subject]) {
    let selection = std::env::var(CELLS_VARIABLE).unwrap_or_default();
    let mut cells = plan::matrix(subjects);
    cells.retain(|cell| {
        let name = cell.to_string();
        selection.split(',').any(|part| name.contains(part))
    });

    let _files = open_files::reserve(FILES_PER_CELL * cells.len());
    run(subjects, &cells, Clock::Real);
}

/// Runs the cells of a pool that are short enough for CI, with a faster clock.
pub fn run_scaled(pool: Subject) {
    run(&[pool], &plan::scaled(pool.profile), Clock::Scaled);
}

/// Runs all cells at once, each on a separate thread, and prints a line for each.
fn run(subjects: &[Subject], cells: &[Cell], clock: Clock) {
    let barrier = &Barrier::new(cells.len());
    let verdicts: Vec<_> = thread::scope(|scope| {
        let spawn = |(position, &cell): (usize, &Cell)| {
            let subject = subjects.iter().find(|each| each.profile == cell.client);
            let run = subject.unwrap().run;
            let start = Start { barrier, position };
            let thread = thread::Builder::new().name(cell.to_string());
            let thread = thread.spawn_scoped(scope, move || run(cell, clock, start));
            (cell, thread.unwrap())
        };
        let threads: Vec<_> = cells.iter().enumerate().map(spawn).collect();
        threads
            .into_iter()
            .map(|(cell, thread)| match thread.join() {
                Ok(timelines) => Verdict::new(cell, clock, &timelines),
                Err(panic) => Verdict::of_panic(cell, &*panic),
            })
            .collect()
    });

    // The test runner would hide the output of `eprintln!`. A single write keeps the lines of
    // concurrent tests apart.
    let lines: Vec<_> = verdicts.iter().map(|each| format!("{each}\n")).collect();
    let _ = std::io::stderr().write_all(lines.concat().as_bytes());

    let failed = verdicts.iter().filter(|each| each.has_failed()).count();
    assert!(failed == 0, "{failed} of {} cells failed", cells.len());
}
