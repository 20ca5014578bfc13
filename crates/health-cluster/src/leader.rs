//! Elects a leader, and runs its jobs.

pub(crate) mod election;
pub(crate) mod leadership;
pub(crate) mod stability;
