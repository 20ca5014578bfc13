//! The CPU time of the engine when 1,000 checks fail at once.

use std::process::Command;

use anyhow::Result;

use crate::budgets::FAILURE;
use crate::build;
use crate::table::Table;

pub(crate) fn run(table: &Table) -> Result<()> {
    let mut command = Command::new(build::program("failure_cost")?);
    table.add(FAILURE, build::median_output(&mut command, 5)?, "");
    Ok(())
}
