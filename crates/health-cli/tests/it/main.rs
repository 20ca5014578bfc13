//! The `health` command as a process, against real servers.
#![allow(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "tests: a helper that panics fails the test that called it"
)]

mod admin;
mod probe;
mod protected;
mod watch;

use std::process::{Command, Output};

/// Runs the command to its end.
fn health(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_health"));
    command.args(arguments).output().unwrap()
}
