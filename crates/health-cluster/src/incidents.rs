//! Recognizes problems of the cluster as a whole.

pub(crate) mod digest;
pub(crate) mod incident;
pub(crate) mod partition;
