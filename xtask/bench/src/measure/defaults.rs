//! Three members on PostgreSQL, with the default timings. The cases run concurrently, each with a
//! separate server.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use health_bench::children;
use rustix::process::{Pid, Signal, kill_process};

use super::faults::replace_leaders;
use crate::budgets::{HANDOVER, IDLE_TRANSACTIONS, STALLS};
use crate::build;
use crate::clock::now;
use crate::cluster::{Cluster, Databases};
use crate::server::Server;
use crate::statistics::{median, percentile};
use crate::table::Table;

const HANDOVERS: u32 = 20;
const TRANSACTIONS: &str = "SELECT sum(xact_commit + xact_rollback) FROM pg_stat_database";

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = &build::members()?.cluster_node;
    table.attempt_concurrently(&[
        ("idle members", &|| idle(table, program)),
        ("handover", &|| hand_over(table, program)),
        ("stalls", &|| stall(table, program)),
    ]);
    Ok(())
}

fn start(program: &Path) -> Result<(Databases, Cluster)> {
    let databases = Databases::start()?;
    let cluster = Cluster::new(program).start(&databases.postgres(), 3)?;
    cluster.wait_for_agreement(0)?;
    // PostgreSQL takes up to 10 s to count the transactions of the start.
    sleep(Duration::from_secs(15));
    Ok((databases, cluster))
}

fn idle(table: &Table, program: &Path) -> Result<()> {
    let (databases, _cluster) = start(program)?;
    let count = || -> Result<f64> { Ok(databases.query(TRANSACTIONS)?.parse()?) };
    let (before, begin) = (count()?, now());
    sleep(Duration::from_mins(1));
    let rate = (count()? - before) / begin.elapsed().as_secs_f64();
    table.add(IDLE_TRANSACTIONS, rate, "");
    Ok(())
}

/// Measures from SIGTERM, at which the job of `cluster_node` returns.
fn hand_over(table: &Table, program: &Path) -> Result<()> {
    let (databases, cluster) = start(program)?;
    let times = replace_leaders(cluster, &databases.postgres(), Signal::TERM, HANDOVERS)?;
    let details = format!("median {:.0} ms of {HANDOVERS}", median(&times));
    table.add(HANDOVER, percentile(&times, 99), &details);
    Ok(())
}

/// A job that was cancelled starts again in a new epoch.
fn stall(table: &Table, program: &Path) -> Result<()> {
    let (databases, cluster) = start(program)?;
    let leader = cluster.wait_for_agreement(0)?;
    for _ in 0..5 {
        signal_all(&databases.server, Signal::STOP)?;
        sleep(Duration::from_secs(5));
        signal_all(&databases.server, Signal::CONT)?;
        // Each stall begins at another time between two renewals.
        sleep(Duration::from_secs(7));
    }
    table.add(STALLS, cluster.changes_since(&leader)?, "");
    Ok(())
}

/// Signals PostgreSQL and the processes of its connections.
fn signal_all(server: &Server, signal: Signal) -> Result<()> {
    server.signal(signal)?;
    for child in children(server.pid())? {
        if let Some(child) = Pid::from_raw(child.try_into()?) {
            // It may have ended.
            let _ = kill_process(child, signal);
        }
    }
    Ok(())
}
