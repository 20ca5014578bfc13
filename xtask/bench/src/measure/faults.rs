//! Clusters whose leader or store fails. The cases mostly wait, so they run concurrently, each with separate servers.

use std::panic::resume_unwind;
use std::path::Path;
use std::process::Command;
use std::thread::{scope, sleep};
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::Signal;

use crate::budgets::{
    FROZEN_FOLLOWER, Figure, LOCKED_TABLE, SATURATED_POOL, TAKEOVER, TAKEOVER_SHORT,
};
use crate::clock::{milliseconds, now};
use crate::cluster::{Cluster, DEFAULT_INTERVAL, Databases};
use crate::server::Server;
use crate::statistics::percentile;
use crate::table::Row;
use crate::{build, etcd};

const SHORT_LEASE: Duration = Duration::from_millis(300);
const MEDIUM_LEASE: Duration = Duration::from_secs(3);
const FAULT_TIME: Duration = Duration::from_mins(3);

/// Locks the table for 2 minutes, and returns the most connections that one member had.
const LOCK: &str = "
    LOCK health_cluster;
    CREATE TEMPORARY TABLE samples (connections bigint);
    DO $$ BEGIN FOR sample IN 1..1200 LOOP
        PERFORM pg_sleep(0.1), pg_stat_clear_snapshot();
        INSERT INTO samples SELECT count(*) FROM pg_stat_activity WHERE usename LIKE 'member%' GROUP BY usename;
    END LOOP; END $$;
    SELECT max(connections) FROM samples";

pub(crate) fn run() -> Result<Vec<Row>> {
    let programs = build::members()?;
    let node = &programs.cluster_node;
    scope(|threads| {
        let cases = [
            threads.spawn(|| lock_table(node)),
            threads.spawn(|| saturate_pool(&programs.pool_member)),
            threads.spawn(|| freeze_follower(node)),
            threads.spawn(|| kill_leaders(node, TAKEOVER_SHORT, SHORT_LEASE, 100)),
            threads.spawn(|| kill_leaders(node, TAKEOVER, MEDIUM_LEASE, 10)),
        ];
        let mut rows = Vec::new();
        for case in cases {
            rows.extend(case.join().unwrap_or_else(|panic| resume_unwind(panic))?);
        }
        Ok(rows)
    })
}

fn lock_table(program: &Path) -> Result<Vec<Row>> {
    let databases = Databases::start()?;
    let mut cluster = Cluster::new(program);
    for name in (0..10).map(|id| format!("member{id}")) {
        databases.query(&format!("CREATE USER {name} SUPERUSER"))?;
        let store = format!("postgres://{name}@{}/postgres", databases.server.address);
        cluster.start_member(&name, &store)?;
    }
    let leader = cluster.wait_for_agreement(0)?;
    let connections = databases.query(LOCK)?.parse()?;
    cluster.wait_for_agreement(leader.epoch)?;
    Ok(vec![Row::new(LOCKED_TABLE, "worst of 10", connections)])
}

fn saturate_pool(program: &Path) -> Result<Vec<Row>> {
    let databases = Databases::start()?;
    let mut cluster = Cluster::new(program);
    for name in ["a", "b", "c"] {
        let member = Server::start(Command::new(program).args([name, &databases.postgres()]))?;
        cluster.members.push(member);
    }
    let leader = cluster.wait_for_agreement(0)?;
    sleep(FAULT_TIME);
    let busy = databases
        .query("SELECT count(*) FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(5)'")?;
    let row = Row::new(SATURATED_POOL, "", cluster.changes_since(&leader)?);
    Ok(vec![
        row.details(format!("the job uses {busy} connections of 10")),
    ])
}

fn freeze_follower(program: &Path) -> Result<Vec<Row>> {
    let directory = build::temporary_directory()?;
    let servers = etcd::start(directory.path())?;
    let endpoints: Vec<_> = servers.iter().map(|it| it.address.to_string()).collect();
    let cluster = Cluster::new(program).start(&format!("etcd://{}", endpoints.join(",")), 5)?;
    let leader = cluster.wait_for_agreement(0)?;
    servers
        .first()
        .context("no follower")?
        .signal(Signal::STOP)?;
    sleep(FAULT_TIME);
    Ok(vec![Row::new(
        FROZEN_FOLLOWER,
        "",
        cluster.changes_since(&leader)?,
    )])
}

fn kill_leaders(program: &Path, figure: Figure, lease: Duration, rounds: u32) -> Result<Vec<Row>> {
    let databases = Databases::start()?;
    // The other cases load the machine while they start.
    sleep(Duration::from_secs(10));
    let mut rows = Vec::new();
    for (case, store) in databases.all() {
        let mut cluster = Cluster::new(program);
        cluster.lease = lease;
        let times = replace_leaders(cluster.start(&store, 5)?, &store, Signal::KILL, rounds)?;
        let [median, p99, worst] = [50, 99, 100].map(|percent| percentile(&times, percent));
        let details = format!("median {median:.0} ms, worst {worst:.0} ms of {rounds}");
        rows.push(Row::new(figure, case, p99).details(details));
    }
    Ok(rows)
}

/// Ends one leader after the other, and returns the milliseconds until there was the next one.
pub(super) fn replace_leaders(
    mut cluster: Cluster,
    store: &str,
    signal: Signal,
    rounds: u32,
) -> Result<Vec<f64>> {
    // A stopped leader completes its shutdown while the next one leads.
    let mut ended = Vec::new();
    let mut times = Vec::new();
    for round in 0..rounds {
        let leader = cluster.wait_for_agreement(0)?;
        if signal == Signal::TERM {
            // The others must have noticed the member that was started last.
            sleep(DEFAULT_INTERVAL * 2);
        }
        // Spreads the signals over the time between two renewals of the lease.
        sleep(cluster.lease / 4 * round / rounds);
        let old = cluster.members.remove(leader.index);
        let begin = now();
        old.signal(signal)?;
        if signal == Signal::KILL {
            cluster.wait_for_agreement(leader.epoch)?;
        } else {
            cluster.wait_for_leader(leader.epoch)?;
        }
        times.push(milliseconds(begin.elapsed()));
        ended.push(old);
        cluster.start_member(&leader.id, store)?;
    }
    Ok(times)
}
