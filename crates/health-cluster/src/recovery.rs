//! Responds to slow responses, errors and exhausted resources.

mod agent;
mod extension;
mod options;
mod runner;

pub use options::{Recovery, RecoveryError};
