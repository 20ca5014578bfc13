//! The steps that analyse the code without running it.

use anyhow::Result;
use xshell::{Shell, cmd};

use crate::tools;

const NO_WARNING: [&str; 3] = ["--", "-D", "warnings"];

pub(super) fn format(sh: &Shell) -> Result<()> {
    Ok(cmd!(sh, "cargo fmt --all --check").run()?)
}

pub(super) fn spelling(sh: &Shell) -> Result<()> {
    let typos = tools::TYPOS.ensure(sh)?;
    Ok(cmd!(sh, "{typos}").run()?)
}

pub(super) fn clippy(sh: &Shell) -> Result<()> {
    let clippy = cmd!(sh, "cargo clippy --workspace --all-targets --all-features");
    Ok(clippy.args(NO_WARNING).run()?)
}

/// Checks the published crates with no feature, and with each feature alone; `clippy` has all features.
/// Not their tests, whose dependencies enable further features.
pub(super) fn features(sh: &Shell) -> Result<()> {
    let hack = tools::HACK.ensure(sh)?;
    cmd!(sh, "{hack} hack clippy --workspace --ignore-private")
        .args(["--each-feature", "--exclude-all-features"])
        // Its default feature selects the version of `k8s-openapi`, which does not build without one.
        .args(["--exclude", "health-kubernetes"])
        .args(NO_WARNING)
        .run()?;
    cmd!(sh, "cargo clippy -p health-kubernetes {NO_WARNING...}").run()?;
    // The examples that have features, as `cargo run` builds them.
    let packages = ["-p", "health-examples", "-p", "health-example-cluster"];
    Ok(cmd!(sh, "cargo clippy --examples {packages...} {NO_WARNING...}").run()?)
}

pub(super) fn docs(sh: &Shell) -> Result<()> {
    let doc = cmd!(sh, "cargo doc --workspace --no-deps --all-features")
        // With the examples, dependencies have the same features as for `clippy`, and are not checked again.
        .args(["--lib", "--examples"]);
    Ok(doc.env("RUSTDOCFLAGS", "-Dwarnings").run()?)
}

pub(super) fn deny(sh: &Shell) -> Result<()> {
    println!(
        "advisories are not checked, because their database is on the network; \
         to check them, run: cargo deny check advisories"
    );
    let deny = tools::DENY.ensure(sh)?;
    let checks = ["--hide-inclusion-graph", "bans", "licenses", "sources"];
    Ok(cmd!(sh, "{deny} --workspace --all-features check {checks...}").run()?)
}
