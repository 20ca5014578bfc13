//! Three members on PostgreSQL, with the default timings. The cases run concurrently, each with a separate server.

use std::panic::resume_unwind;
use std::path::Path;
use std::thread::{scope, sleep};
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
use crate::statistics::percentile;
use crate::table::Row;

const HANDOVERS: u32 = 20;
const TRANSACTIONS: &str = "SELECT sum(xact_commit + xact_rollback) FROM pg_stat_database";

pub(crate) fn run() -> Result<Vec<Row>> {
    let program = &build::members()?.cluster_node;
    scope(|threads| {
        let cases =
            [idle, hand_over, stall].map(|case| threads.spawn(move || measure(program, case)));
        let rows = cases
            .into_iter()
            .map(|case| case.join().unwrap_or_else(|panic| resume_unwind(panic)));
        rows.collect()
    })
}

fn measure(program: &Path, case: fn(Cluster, &Databases) -> Result<Row>) -> Result<Row> {
    let databases = Databases::start()?;
    let cluster = Cluster::new(program).start(&databases.postgres(), 3)?;
    cluster.wait_for_agreement(0)?;
    // PostgreSQL takes up to 10 s to count the transactions of the start.
    sleep(Duration::from_secs(15));
    case(cluster, &databases)
}

fn idle(cluster: Cluster, databases: &Databases) -> Result<Row> {
    let count = || -> Result<f64> { Ok(databases.query(TRANSACTIONS)?.parse()?) };
    let (before, begin) = (count()?, now());
    sleep(Duration::from_mins(1));
    let rate = (count()? - before) / begin.elapsed().as_secs_f64();
    drop(cluster);
    Ok(Row::new(IDLE_TRANSACTIONS, "", rate))
}

/// Measures from SIGTERM, at which the job of `cluster_node` returns.
fn hand_over(cluster: Cluster, databases: &Databases) -> Result<Row> {
    let times = replace_leaders(cluster, &databases.postgres(), Signal::TERM, HANDOVERS)?;
    let [median, p99] = [50, 99].map(|percent| percentile(&times, percent));
    Ok(Row::new(HANDOVER, "", p99).details(format!("median {median:.0} ms of {HANDOVERS}")))
}

/// A job that was cancelled starts again in a new epoch.
fn stall(cluster: Cluster, databases: &Databases) -> Result<Row> {
    let leader = cluster.wait_for_agreement(0)?;
    for _ in 0..5 {
        signal_all(&databases.server, Signal::STOP)?;
        sleep(Duration::from_secs(5));
        signal_all(&databases.server, Signal::CONT)?;
        // Each stall begins at another time between two renewals.
        sleep(Duration::from_secs(7));
    }
    let changes = cluster.changes_since(&leader)?;
    drop(cluster);
    Ok(Row::new(STALLS, "", changes))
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
