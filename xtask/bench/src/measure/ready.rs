//! The instructions of `/ready`, compared with guarded hyper.

use anyhow::Result;

use crate::budgets::READY;
use crate::build;
use crate::callgrind::{Connections, instructions};
use crate::table::Table;

/// The approximate length of the body of `/ready`.
const BODY_BYTES: &str = "60";

pub(crate) fn run(table: &Table) -> Result<()> {
    let hyper = build::program("guarded_hyper")?;
    let endpoint = build::program("health_endpoint")?;
    for connections in [Connections::KeepAlive, Connections::Fresh] {
        let base = instructions(&hyper, &[BODY_BYTES], "/ready", connections)?;
        for checks in ["4", "1000"] {
            let ours = instructions(&endpoint, &["--checks", checks], "/ready", connections)?;
            let details = format!("{connections:?}, {checks} checks; {ours:.0} ÷ {base:.0}");
            table.add(READY, ours / base, &details);
        }
    }
    Ok(())
}
