//! Runs the programs that measure themselves: `core_costs` and `lag_costs`.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::build;
use crate::statistics::median;

/// Enough for a median that is steady on a busy machine.
const RUNS: usize = 7;

/// Runs the program once. It prints one cost on each line.
fn costs(program: &Path, arguments: &[&str]) -> Result<Vec<f64>> {
    let output = build::run(Command::new(program).args(arguments))?;
    let costs = output.lines().map(str::parse).collect::<Result<_, _>>();
    costs.with_context(|| format!("{} printed {output:?}", program.display()))
}

/// The median cost of several runs, each in a new process.
pub(crate) fn median_cost(program: &Path, arguments: &[&str]) -> Result<f64> {
    let mut all = Vec::new();
    for _ in 0..RUNS {
        all.extend(costs(program, arguments)?);
    }
    Ok(median(&all))
}
