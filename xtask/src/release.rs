//! `cargo xtask release-check`: checks that the crates are ready for a release. It publishes
//! nothing.
//!
//! Toolchains and build results are kept in the `release-check` folder within the target folder.

mod recipes;
mod requirements;
mod rocket;
mod toolchain;
mod versions;

use std::path::Path;

use anyhow::Result;
use clap::{Args, ValueEnum};
use xshell::{Shell, cmd};

use crate::workspace::{self, Package};
use crate::{clock, debian, tools};
use toolchain::Toolchain;

/// Each has an entry in `release/no-c.toml`.
const TARGETS: [&str; 2] = ["aarch64-apple-darwin", "x86_64-pc-windows-msvc"];

#[derive(Args)]
pub(crate) struct Options {
    /// Run only these steps
    steps: Vec<Step>,
}

#[derive(Debug, Clone, Copy, PartialEq, ValueEnum)]
enum Step {
    /// The crates can be packaged
    Package,
    /// Each package compiles with the oldest dependencies that it allows
    Oldest,
    /// A new project compiles with the dependencies that Cargo selects today
    Newest,
    /// Each crate has no warning without its features, and with each of them alone
    Features,
    /// The crates and the default tests compile for macOS and Windows
    Targets,
    /// The guide's program for Rocket loses no request when it gets SIGTERM under load
    Rocket,
    /// The recipes that CI does not build compile, and two of them work with real brokers
    Recipes,
}

/// Runs the steps, and stops at the first failure.
pub(crate) fn run(sh: &Shell, options: &Options) -> Result<()> {
    debian::ensure(sh, debian::BUILD)?;
    let workspace = workspace::load(sh)?;
    let home = &workspace.target.join("release-check");
    let mut crates = workspace.packages;
    crates.retain(|package| package.is_published);
    sh.set_var("CARGO_TARGET_DIR", home.join("build"));
    // Skips the SQLite build. Its build script must run, because it writes the bindings.
    sh.set_var("LIBSQLITE3_SYS_USE_PKG_CONFIG", "1");

    for step in select(&options.steps) {
        let name = format!("{step:?}").to_lowercase();
        println!("\n== {name}");
        let start = clock::now();
        match step {
            Step::Package => package(sh, home, &crates),
            Step::Oldest => versions::check_oldest(sh, home, &crates),
            Step::Newest => versions::check_newest(sh, home, &crates),
            Step::Features => check_features(sh),
            Step::Targets => check_targets(sh, home, &crates),
            Step::Rocket => rocket::run(sh),
            Step::Recipes => recipes::run(sh),
        }?;
        println!("-- {name}: ok after {}", clock::display(start.elapsed()));
    }
    Ok(())
}

/// The requested steps and their prerequisites, in order. Without a request, all steps.
fn select(requested: &[Step]) -> Vec<Step> {
    let needs_packages = requested.contains(&Step::Oldest) || requested.contains(&Step::Newest);
    let mut steps = Step::value_variants().to_vec();
    steps.retain(|step| {
        requested.is_empty() || requested.contains(step) || *step == Step::Package && needs_packages
    });
    steps
}

/// Packages the crates, and unpacks them for the next steps. Those fail if a package lacks a file.
fn package(sh: &Shell, home: &Path, crates: &[Package]) -> Result<()> {
    let packages = package_flags(crates);
    cmd!(
        sh,
        "cargo package -q --allow-dirty --no-verify {packages...}"
    )
    .run()?;
    let unpacked = home.join("unpacked");
    sh.remove_path(&unpacked)?;
    for Package { name, version, .. } in crates {
        let archive = home.join(format!("build/package/{name}-{version}.crate"));
        let folder = sh.create_dir(unpacked.join(name))?;
        // The files of an archive have a fixed time. Without `-m` Cargo would not notice a change.
        let tar = cmd!(sh, "tar -xmf {archive} -C {folder} --strip-components=1");
        tar.quiet().run()?;
    }
    Ok(())
}

/// Leaves out the tests, whose dependencies enable further features.
fn check_features(sh: &Shell) -> Result<()> {
    let hack = tools::HACK.ensure(sh)?;
    cmd!(sh, "{hack} hack clippy --workspace --ignore-private")
        .args(["--each-feature", "--exclude-all-features"])
        // Its default feature selects the version of `k8s-openapi`, which does not build without
        // one.
        .args(["--exclude", "health-kubernetes", "--", "-Dwarnings"])
        .run()?;
    cmd!(sh, "{hack} hack clippy --package health-kubernetes")
        .args(["--each-feature", "--exclude-all-features"])
        .args(["--features", "latest", "--", "-Dwarnings"])
        .run()?;
    Ok(())
}

fn check_targets(sh: &Shell, home: &Path, crates: &[Package]) -> Result<()> {
    let toolchain = Toolchain::ensure(sh, home, &TARGETS)?;
    let check = || {
        toolchain
            .check(sh)
            .args(["--locked", "--config=xtask/src/release/no-c.toml"])
            .args(TARGETS.map(|target| format!("--target={target}")))
    };
    check().arg("--all-targets").run()?;
    check()
        .arg("--all-features")
        .args(package_flags(crates))
        .run()?;
    Ok(())
}

fn package_flags(crates: &[Package]) -> impl Iterator<Item = &str> {
    crates.iter().flat_map(|package| ["-p", &package.name])
}

#[cfg(test)]
mod tests {
    use super::Step::{Features, Newest, Oldest, Package, Recipes, Rocket, Targets};
    use super::select;

    #[test]
    fn no_step_checks_stale_packages() {
        assert_eq!(
            select(&[]),
            [Package, Oldest, Newest, Features, Targets, Rocket, Recipes]
        );
        assert_eq!(select(&[Targets, Oldest]), [Package, Oldest, Targets]);
        assert_eq!(select(&[Targets, Features]), [Features, Targets]);
    }
}
