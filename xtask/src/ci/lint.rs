//! The steps that analyse the code without running it.

use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::tools;
use crate::workspace::Workspace;

const NO_WARNING: [&str; 3] = ["--", "-D", "warnings"];

pub(super) fn format(_: &Workspace) -> Result<(), Failure> {
    Invocation::cargo(&["fmt", "--all", "--check"]).run()
}

pub(super) fn spelling(workspace: &Workspace) -> Result<(), Failure> {
    tools::TYPOS.invocation(workspace, &[])?.run()
}

pub(super) fn clippy(_: &Workspace) -> Result<(), Failure> {
    Invocation::cargo(&["clippy", "--workspace"])
        .args(&["--all-targets", "--all-features"])
        .args(&NO_WARNING)
        .run()
}

/// Checks the published crates with no feature, and with each feature alone; `clippy` has all features.
/// Not their tests, whose dependencies enable further features.
pub(super) fn features(workspace: &Workspace) -> Result<(), Failure> {
    tools::HACK
        .invocation(workspace, &["hack", "clippy", "--workspace"])?
        .args(&[
            "--ignore-private",
            "--each-feature",
            "--exclude-all-features",
        ])
        .args(&NO_WARNING)
        .run()?;
    // The examples that have features, as `cargo run` builds them.
    Invocation::cargo(&["clippy", "--examples"])
        .args(&["-p", "health-examples", "-p", "health-example-cluster"])
        .args(&NO_WARNING)
        .run()
}

pub(super) fn docs(_: &Workspace) -> Result<(), Failure> {
    Invocation::cargo(&["doc", "--workspace", "--no-deps", "--all-features"])
        // With the examples, dependencies have the same features as for `clippy`, and are not checked again.
        .args(&["--lib", "--examples"])
        .env("RUSTDOCFLAGS", "-Dwarnings")
        .run()
}

pub(super) fn deny(workspace: &Workspace) -> Result<(), Failure> {
    println!(
        "advisories are not checked, because their database is on the network; \
         to check them, run: cargo deny check advisories"
    );
    tools::DENY
        .invocation(workspace, &["--workspace", "--all-features"])?
        .args(&[
            "check",
            "--hide-inclusion-graph",
            "bans",
            "licenses",
            "sources",
        ])
        .run()
}
