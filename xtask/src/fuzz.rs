//! The fuzz targets: CI checks that they build, and `cargo xtask soak` runs them.

use anyhow::Result;
use xshell::{Shell, cmd};

use crate::{debian, tools, workspace};

const FOLDER: &str = "xtask/fuzz";

/// Compiles the targets without running them.
pub(crate) fn check(sh: &Shell) -> Result<()> {
    let builds = workspace::target(sh)?.join("fuzz");
    cmd!(sh, "cargo check --locked --manifest-path {FOLDER}/Cargo.toml --target-dir {builds}")
        .env("RUSTFLAGS", "--cfg fuzzing")
        // Nothing is linked, so libFuzzer need not be built.
        .env("CUSTOM_LIBFUZZER_PATH", "/unused.a")
        .run()?;
    Ok(())
}

/// Runs each target for a minute.
pub(crate) fn run(sh: &Shell) -> Result<()> {
    debian::ensure(sh, &[&debian::CPP])?;
    let fuzz = tools::FUZZ.ensure(sh)?;
    let builds = workspace::target(sh)?.join("fuzz");
    let targets = cmd!(sh, "{fuzz} fuzz list --fuzz-dir {FOLDER}").read()?;
    for target in targets.lines() {
        // New inputs are written to the corpus, which is not committed. The seeds are committed.
        let corpus = sh.create_dir(format!("{FOLDER}/corpus/{target}"))?;
        let seeds = Some(format!("{FOLDER}/seeds/{target}")).filter(|seeds| sh.path_exists(seeds));
        cmd!(sh, "{fuzz} fuzz run --target-dir {builds} --fuzz-dir {FOLDER} {target} {corpus} {seeds...}")
            .args(["--", "-max_total_time=60"])
            // Allows the stable compiler to use the unstable flags for sanitizers and coverage.
            .env("RUSTC_BOOTSTRAP", "1")
            .run()?;
    }
    Ok(())
}
