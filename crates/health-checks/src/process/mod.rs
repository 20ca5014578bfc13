//! The check that runs an external command, such as a monitoring plugin. Only on Unix.
#![cfg(unix)]

mod command;
mod group;
mod perfdata;
mod plugin;
mod program;
mod streams;

pub use command::CommandCheck;

/// Entry points of the fuzz targets.
#[cfg(fuzzing)]
#[doc(hidden)]
pub mod fuzzing {
    pub use super::plugin::fuzz;
}
