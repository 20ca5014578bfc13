//! The CPU time and the memory of replication lag monitoring.

use anyhow::Result;

use crate::budgets::{LAG_MEMORY, LAG_SAMPLE, LAG_STATISTICS, LAG_STATUS};
use crate::build;
use crate::costs::median_cost;
use crate::table::Row;

pub(crate) fn run() -> Result<Vec<Row>> {
    let program = build::program_with("lag_costs", "lag")?;
    let mut rows = Vec::new();
    // `lag_costs` prints nanoseconds and KiB.
    for (figure, case, arguments, unit) in [
        (LAG_SAMPLE, "10 followers", ["sample", "10"], 1e3),
        (LAG_SAMPLE, "10,000 followers", ["sample", "10000"], 1e3),
        (LAG_SAMPLE, "growing lag", ["sample-growing", "10000"], 1e3),
        (
            LAG_SAMPLE,
            "changing level",
            ["sample-flapping", "10000"],
            1e3,
        ),
        (LAG_STATUS, "", ["status", "1000"], 1e3),
        (LAG_STATISTICS, "", ["statistics", "10000"], 1e6),
        (LAG_MEMORY, "", ["memory", "10000"], 1.0),
    ] {
        let value = median_cost(&program, &arguments)? / unit;
        rows.push(Row::new(figure, case, value));
    }
    Ok(rows)
}
