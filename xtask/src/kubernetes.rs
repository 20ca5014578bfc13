//! `cargo xtask kubernetes`: tests the manifests of `docs/operations` with real pods.
//!
//! The task builds the examples, and then runs itself again inside the cluster that `xtask/kube.sh`
//! starts.

mod app;
mod epochs;
mod load;
mod postgres;
mod scenarios;
mod tools;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::Args;
use clap::builder::PossibleValuesParser;
use xshell::{Shell, cmd};

use crate::clock;
use crate::{debian, workspace};
use scenarios::SCENARIOS;

#[derive(Args)]
pub(crate) struct Options {
    /// Run only these scenarios
    #[arg(value_parser = PossibleValuesParser::new(SCENARIOS.iter().map(|(name, _)| name)))]
    scenarios: Vec<String>,
    /// Inside the cluster: the target folder
    #[arg(long, hide = true)]
    inside: Option<PathBuf>,
}

pub(crate) fn run(sh: &Shell, options: &Options) -> Result<()> {
    let names = &options.scenarios;
    if let Some(target) = &options.inside {
        return run_inside(sh, target, names);
    }
    cmd!(sh, "xtask/kube.sh check").run()?;
    debian::ensure(sh, &[debian::BUILD, &[&debian::POSTGRES]].concat())?;
    // The same features as in CI, so that both share one build.
    cmd!(sh, "cargo build --workspace --all-features")
        .args(["--example", "node", "--example", "cluster_node"])
        .run()?;
    tools::ensure(sh)?;
    let (xtask, target) = (std::env::current_exe()?, workspace::target(sh)?);
    let logs = target.join("kubernetes");
    sh.remove_path(&logs)?;
    // The signal makes the script remove the cluster even if this process is killed.
    cmd!(
        sh,
        "setpriv --pdeathsig TERM xtask/kube.sh run {xtask} kubernetes --inside {target} {names...}"
    )
    .env("KUBE_LOGS", sh.create_dir(&logs)?)
    .run()
    .with_context(|| format!("see the logs in {}", logs.display()))
}

fn run_inside(sh: &Shell, target: &Path, names: &[String]) -> Result<()> {
    // The scenarios must never reach a cluster of the user.
    let is_inside = sh
        .var("KUBECONFIG")
        .is_ok_and(|path| path == "/run/kube/kubeconfig");
    ensure!(is_inside, "only xtask/kube.sh may pass --inside");
    for name in ["node", "cluster_node"] {
        let program = target.join("debug/examples").join(name);
        cmd!(sh, "xtask/kube.sh image {name} {program}").read()?;
    }
    let mut failed = Vec::new();
    for &(name, scenario) in SCENARIOS {
        if !names.is_empty() && !names.iter().any(|arg| arg == name) {
            continue;
        }
        println!("\n== {name}");
        let start = clock::now();
        let result = scenario(sh);
        let time = clock::display(start.elapsed());
        if let Err(error) = result {
            println!("-- {name}: failed after {time}: {error:#}");
            failed.push(name);
        } else {
            println!("-- {name}: ok after {time}");
        }
    }
    ensure!(failed.is_empty(), "failed: {}", failed.join(" "));
    Ok(())
}
