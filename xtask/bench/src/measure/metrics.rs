//! The CPU time of `/metrics` with 1,000 checks.

use anyhow::Result;

use crate::budgets::METRICS;
use crate::build;
use crate::costs::median_cost;
use crate::table::Row;

pub(crate) fn run() -> Result<Vec<Row>> {
    let program = build::program_with("core_costs", "metrics")?;
    let nanoseconds = median_cost(&program, &["metrics"])?;
    Ok(vec![Row::new(METRICS, "", nanoseconds / 1e6)])
}
