//! The CPU time of a sample of replication lag, including its forecast.

use std::process::Command;

use anyhow::Result;

use crate::budgets::LAG_SAMPLE;
use crate::build;
use crate::table::Table;

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::program_with("lag_cost", "lag")?;
    for lag in ["steady", "growing", "flapping"] {
        let cost = build::median_output(Command::new(&program).args([lag, "10000"]), 5)?;
        table.add(LAG_SAMPLE, cost, &format!("10,000 followers, {lag}"));
    }
    Ok(())
}
