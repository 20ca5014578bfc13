//! Elects a leader, and runs its jobs.

mod attempt;
pub(crate) mod context;
pub(crate) mod election;
pub(crate) mod job;
pub(crate) mod job_status;
pub(crate) mod leadership;
mod periodic;
mod runner;
pub(crate) mod schedule;
pub(crate) mod stability;
pub(crate) mod supervisor;
pub(crate) mod turns;
