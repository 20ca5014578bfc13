//! Responds to slow responses, errors and exhausted resources.

mod agent;
mod extension;
mod options;
pub(crate) mod runner;

pub use options::{Recovery, RecoveryError};
