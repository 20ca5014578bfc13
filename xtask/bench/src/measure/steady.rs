//! How the CPU time of a server grows with the number of checks whose results do not change.

use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use health_bench::cpu_time;

use crate::budgets::STEADY;
use crate::build;
use crate::server::Server;
use crate::table::Table;

/// Longer than the first runs, each of which changes the verdicts.
const WARM_UP: Duration = Duration::from_secs(20);
const DURATION: Duration = Duration::from_secs(30);

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::program("health_endpoint")?;
    let mut fewer = milliseconds(&program, 100)?;
    for checks in [1_000, 10_000] {
        let more = milliseconds(&program, checks)?;
        let details = format!(
            "{checks} ÷ {} checks; {more:.0} ÷ {fewer:.0} ms",
            checks / 10
        );
        table.add(STEADY, more / fewer, &details);
        fewer = more;
    }
    Ok(())
}

/// The CPU time of a server whose checks run every 10 s.
fn milliseconds(program: &Path, checks: u32) -> Result<f64> {
    let mut command = Command::new(program);
    command.args(["--runtime", "current-thread", "--interval", "10"]);
    let server = Server::start(command.args(["--checks", &checks.to_string()]))?;
    sleep(WARM_UP);

    let before = cpu_time(server.pid())?;
    sleep(DURATION);
    Ok(cpu_time(server.pid())? - before)
}
