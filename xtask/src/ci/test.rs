//! The steps that run tests.

use std::num::NonZero;
use std::thread::available_parallelism;

use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::tools;
use crate::workspace::Workspace;

const TEST: [&str; 4] = ["test", "--workspace", "--tests", "--all-features"];

pub(super) fn build(workspace: &Workspace) -> Result<(), Failure> {
    for tool in tools::FOR_TESTS {
        tool.ensure(workspace)?;
    }
    // The tests of the examples run these programs. `--all-targets` would build only their test harnesses.
    Invocation::cargo(&["build", "--workspace", "--examples", "--all-features"]).run()?;
    Invocation::cargo(&TEST)
        .args(&["--no-run", "--quiet"])
        .run()
}

pub(super) fn test(workspace: &Workspace) -> Result<(), Failure> {
    build(workspace)?;
    // Most tests wait for servers and timers.
    let threads = 2 * available_parallelism().map_or(1, NonZero::get);
    Invocation::cargo(&TEST)
        .args(&["--no-fail-fast"])
        .env("RUST_TEST_THREADS", &threads.to_string())
        .run()
}

pub(super) fn doctest(_: &Workspace) -> Result<(), Failure> {
    Invocation::cargo(&["test", "--workspace", "--doc", "--all-features"]).run()
}
