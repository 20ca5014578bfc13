//! Starts an ignored test as a child process, which another test controls.

use std::process::{Command, Stdio};

/// The command that runs the ignored test called `name` in this binary, and nothing else.
pub(crate) fn command(name: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .args(["--ignored", "--exact", "--nocapture", name])
        .stdin(Stdio::null());
    command
}
