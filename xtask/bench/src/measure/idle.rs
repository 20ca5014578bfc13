//! The CPU time of a server that serves nothing and runs 100 checks every 10 s.

use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use health_bench::cpu_time;

use crate::budgets::IDLE;
use crate::build;
use crate::server::Server;
use crate::table::Table;

/// Longer than the first runs, which begin at the same time.
const WARM_UP: Duration = Duration::from_secs(15);

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::program("health_endpoint")?;
    let mut servers = Vec::new();
    for runtime in ["current-thread", "multi-thread", "own-thread"] {
        let mut command = Command::new(&program);
        command.args(["--runtime", runtime, "--checks", "100", "--interval", "10"]);
        servers.push((runtime, Server::start(&mut command)?));
    }
    sleep(WARM_UP);
    let mut before = Vec::new();
    for (_, server) in &servers {
        before.push(cpu_time(server.pid())?);
    }
    sleep(Duration::from_mins(1));
    for ((runtime, server), before) in servers.iter().zip(before) {
        let milliseconds = cpu_time(server.pid())? - before;
        table.add(IDLE, 100.0 * milliseconds / 60_000.0, runtime);
    }
    Ok(())
}
