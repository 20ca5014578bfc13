//! `cargo xtask simulate`: starts the simulator, which is a test of `health-core`.

use anyhow::{Result, ensure};
use clap::Args;
use xshell::{Shell, cmd};

/// The test that runs a given number of schedules.
const MARATHON: &str = "engine::simulator::marathon";

#[derive(Args, Default)]
pub(crate) struct Options {
    /// The number of schedules
    #[arg(long)]
    runs: Option<u64>,
    /// The seed of the first schedule, as a failure prints it
    #[arg(long)]
    seed: Option<u64>,
}

/// Builds the simulator with optimisations and runs it.
pub(crate) fn run(sh: &Shell, options: &Options) -> Result<()> {
    let test = || {
        cmd!(sh, "cargo test -p health-core --release --lib --")
            .args(["--ignored", "--exact", MARATHON])
            .envs(options.runs.map(|n| ("HEALTH_SIM_RUNS", n.to_string())))
            .envs(options.seed.map(|n| ("HEALTH_SIM_SEED", n.to_string())))
    };
    // The test harness reports success if its filter selects nothing.
    let list = test().arg("--list").read()?;
    ensure!(list.contains(MARATHON), "there is no test {MARATHON}");
    Ok(test().arg("--nocapture").run()?)
}
