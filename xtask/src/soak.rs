//! `cargo xtask soak`: runs the tests that take too long for CI: the matrix of database clients and
//! faults, many runs of the leak tests, a service under CPU load, the simulators, and the fuzz
//! targets.

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use xshell::{Shell, cmd};

use crate::{debian, fuzz, simulate};

/// Each of these servers has a test that is named after it, such as `matrix_of_redis`.
const MATRIX_SERVERS: [&str; 3] = ["postgres", "mysql", "redis"];

#[derive(Args)]
pub(crate) struct Options {
    /// Run only this part
    part: Option<Part>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// Readiness agrees with a service's requests. To select cells, set `HEALTH_CELLS` to parts of
    /// their names, separated by commas
    Matrix,
}

pub(crate) fn run(sh: &Shell, options: &Options) -> Result<()> {
    debian::ensure(sh, &[debian::BUILD, debian::PEERS].concat())?;
    run_matrix(sh)?;
    match options.part {
        Some(Part::Matrix) => Ok(()),
        None => run_others(sh),
    }
}

/// Runs one server at a time. Together, their cells overload two cores, and the checks time out.
fn run_matrix(sh: &Shell) -> Result<()> {
    let test = || {
        cmd!(
            sh,
            "cargo test --workspace --all-features --test it --quiet"
        )
    };
    test().arg("--no-run").run()?;

    let mut failed = Vec::new();
    for server in MATRIX_SERVERS {
        let name = format!("traffic::matrix_of_{server}");
        let cells = test().args(["--", "--ignored", "--exact", &name]);
        if cells.run().is_err() {
            failed.push(server);
        }
    }
    ensure!(
        failed.is_empty(),
        "the matrix failed on {}",
        failed.join(", ")
    );
    Ok(())
}

fn run_others(sh: &Shell) -> Result<()> {
    for line in [
        "HEALTH_SOAK=1 cargo test --workspace --tests --all-features leak",
        "cargo build --workspace --examples --all-features",
        "HEALTH_SOAK=1 cargo test --workspace --tests --all-features its_twin",
        "HEALTH_SOAK=1 cargo test -p health-cluster --features config --release --lib simulation",
        "HEALTH_MUTATION_REQUESTS=1000000 cargo test -p health-http --release --lib mutated_requests_do_no_harm",
    ] {
        cmd!(sh, "env").args(line.split(' ')).run()?;
    }
    simulate::run(sh, &simulate::Options::default())?;
    fuzz::run(sh)
}
