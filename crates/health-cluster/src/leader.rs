//! Elects a leader, and runs its jobs.

mod attempt;
pub(crate) mod context;
pub(crate) mod crashes;
pub(crate) mod election;
mod fixed_times;
pub(crate) mod job;
pub(crate) mod job_status;
pub(crate) mod leadership;
pub(crate) mod moves;
mod periodic;
pub(crate) mod round_gate;
mod runner;
pub(crate) mod schedule;
pub(crate) mod stability;
pub(crate) mod supervisor;
pub(crate) mod turns;
#[cfg(feature = "jiff")]
pub(crate) mod zone;
