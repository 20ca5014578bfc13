//! `cargo xtask soak`: runs the tests that take too long for CI: many runs of the leak tests,
//! traffic through pools in real time, a service under CPU load, the simulators, and the fuzz
//! targets.

use anyhow::Result;
use xshell::{Shell, cmd};

use crate::{debian, fuzz, simulate};

pub(crate) fn run(sh: &Shell) -> Result<()> {
    debian::ensure(sh, &[debian::BUILD, debian::PEERS].concat())?;
    for line in [
        "HEALTH_SOAK=1 cargo test --workspace --tests --all-features leak",
        "HEALTH_SOAK=1 cargo test --workspace --tests --all-features agrees_with_requests",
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
