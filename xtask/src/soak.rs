//! `cargo xtask soak`: runs the tests that take too long for CI: many runs of the leak tests, the simulators,
//! and the fuzz targets.

use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::{debian, fuzz, simulate, workspace};

pub(crate) fn run() -> Result<(), Failure> {
    debian::ensure(&[debian::BUILD, debian::PEERS].concat())?;
    test("--workspace --tests --all-features leak")
        .env("HEALTH_SOAK", "1")
        .run()?;
    test("--package health-cluster --release --lib simulation")
        .env("HEALTH_SOAK", "1")
        .run()?;
    test("--package health-http --release --test it mutated_requests_do_no_harm")
        .env("HEALTH_MUTATION_REQUESTS", "1000000")
        .run()?;
    simulate::run(&simulate::Options::default())?;
    fuzz::run(&workspace::load()?)
}

fn test(arguments: &str) -> Invocation {
    let arguments: Vec<_> = arguments.split(' ').collect();
    Invocation::cargo(&["test"]).args(&arguments)
}
