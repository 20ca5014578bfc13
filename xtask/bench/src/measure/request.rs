//! The instructions of an application's own request through `serve`, compared with plain axum.

use anyhow::Result;

use crate::budgets::{FRESH_REQUEST, PREPARED_REQUEST, REQUEST};
use crate::build;
use crate::callgrind::Connections::{Fresh, KeepAlive};
use crate::callgrind::instructions;
use crate::table::Table;

pub(crate) fn run(table: &Table) -> Result<()> {
    let application = build::program_with("application", "shutdown")?;
    for (figure, connections, flags) in [
        (REQUEST, KeepAlive, "--routes=1"),
        (REQUEST, KeepAlive, "--routes=30 --layers=5"),
        (FRESH_REQUEST, Fresh, "--routes=1"),
        (PREPARED_REQUEST, Fresh, "--routes=1 --into-make-service"),
    ] {
        let mut arguments: Vec<_> = flags.split(' ').collect();
        let base = instructions(&application, &arguments, "/page/0", connections)?;
        arguments.push("--with-health");
        let ours = instructions(&application, &arguments, "/page/0", connections)?;
        let details = format!("{connections:?}, {flags}; {ours:.0} ÷ {base:.0}");
        table.add(figure, ours / base, &details);
    }
    Ok(())
}
