//! The triggers of a shutdown, apart from [`Shutdown::request`](crate::Shutdown::request).

mod blocking;
pub(crate) mod critical;
pub(crate) mod failures;
pub(crate) mod panics;
pub(crate) mod policy;
pub(crate) mod policy_check;
mod recovery;
pub(crate) mod signals;
pub(crate) mod supervisor;
