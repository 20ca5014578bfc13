//! Elects a leader, and runs its jobs.

pub(crate) mod election;
pub(crate) mod jobs;
pub(crate) mod leadership;
pub(crate) mod stability;
pub(crate) mod supervisor;
