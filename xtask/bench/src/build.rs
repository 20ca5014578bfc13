//! Builds the programs that are measured.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use crate::statistics::median;

/// The root of the repository.
pub(crate) fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Builds a program of `src/bin`, and returns its path.
pub(crate) fn program(name: &str) -> Result<PathBuf> {
    program_with(name, "programs")
}

/// Builds a program of `src/bin` with a feature, and returns its path.
pub(crate) fn program_with(name: &str, feature: &str) -> Result<PathBuf> {
    build(&["-p", "health-bench", "--features", feature, "--bin", name])?;
    Ok(directory()?.join(name))
}

/// Builds a fixture of the system tests, and returns its path.
pub(crate) fn fixture(name: &str) -> Result<PathBuf> {
    build(&["--package", "health-system-tests", "--bin", name])?;
    Ok(directory()?.join(name))
}

/// Builds an example, and returns its path.
pub(crate) fn example(package: &str, name: &str) -> Result<PathBuf> {
    build(&["--package", package, "--example", name])?;
    Ok(directory()?.join("examples").join(name))
}

/// The programs that join a cluster.
pub(crate) struct Members {
    pub(crate) cluster_node: PathBuf,
    pub(crate) pool_member: PathBuf,
}

/// Builds both programs together, so that they share their dependencies.
pub(crate) fn members() -> Result<Members> {
    build(&[
        "--package=health-bench",
        "--package=health-example-cluster",
        "--features=health-bench/cluster,health-example-cluster/etcd",
        "--bin=pool_member",
        "--example=cluster_node",
    ])?;
    Ok(Members {
        cluster_node: directory()?.join("examples/cluster_node"),
        pool_member: directory()?.join("pool_member"),
    })
}

fn build(arguments: &[&str]) -> Result<()> {
    let build = ["build", "--release", "--quiet"];
    run(cargo().args(build).args(arguments).current_dir(workspace())).map(drop)
}

/// The directory of the programs, where this one is too.
fn directory() -> Result<PathBuf> {
    let mut path = std::env::current_exe()?;
    path.pop();
    Ok(path)
}

/// An empty directory beside the programs: `/tmp` may be in memory, and so faster than a disk.
pub(crate) fn temporary_directory() -> Result<TempDir> {
    Ok(tempfile::tempdir_in(directory()?)?)
}

/// The cargo that has started xtask.
pub(crate) fn cargo() -> Command {
    Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// Runs a program that prints one number several times, and returns the median.
pub(crate) fn median_output(command: &mut Command, runs: usize) -> Result<f64> {
    let numbers = (0..runs).map(|_| Ok(run(command)?.trim().parse()?));
    Ok(median(&numbers.collect::<Result<Vec<_>>>()?))
}

/// Runs a program to its end, and returns its output.
pub(crate) fn run(command: &mut Command) -> Result<String> {
    let output = command
        .output()
        .with_context(|| format!("cannot run {command:?}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} failed: {errors}");
    Ok(String::from_utf8(output.stdout)?)
}
