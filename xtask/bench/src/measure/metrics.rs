//! The CPU time of `/metrics` with 1,000 checks.

use std::process::Command;

use anyhow::Result;

use crate::budgets::METRICS;
use crate::build;
use crate::table::Table;

pub(crate) fn run(table: &Table) -> Result<()> {
    let mut command = Command::new(build::program_with("metrics_cost", "metrics")?);
    table.add(METRICS, build::median_output(&mut command, 3)?, "");
    Ok(())
}
