//! Lets a background task report its jobs to the node, and learn when it must stop.
//!
//! A task gets its [`Worker`] from `Shutdown::spawn_worker` in `health-shutdown`, or from
//! `Job::endless` in `health-cluster`. Both crates re-export these types. Import them from here in
//! code that depends on neither.

pub(crate) mod counts;
pub(crate) mod handle;
mod output;
pub(crate) mod state;

pub use handle::Worker;
pub use output::TaskOutput;
