//! Clusters whose leader or store fails. The cases mostly wait, so they run concurrently, each with
//! separate servers.

use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::Signal;

use crate::budgets::{
    FROZEN_FOLLOWER, Figure, LOCKED_TABLE, SATURATED_POOL, TAKEOVER, TAKEOVER_SHORT,
};
use crate::clock::{milliseconds, now};
use crate::cluster::{Cluster, Databases};
use crate::server::Server;
use crate::statistics::percentile;
use crate::table::Table;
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

pub(crate) fn run(table: &Table) -> Result<()> {
    let programs = build::members()?;
    let node = &programs.cluster_node;
    table.attempt_concurrently(&[
        ("locked table", &|| lock_table(table, node)),
        ("saturated pool", &|| {
            saturate_pool(table, &programs.pool_member)
        }),
        ("frozen follower", &|| freeze_follower(table, node)),
        ("short lease", &|| {
            kill_leaders(table, node, TAKEOVER_SHORT, SHORT_LEASE, 100)
        }),
        ("medium lease", &|| {
            kill_leaders(table, node, TAKEOVER, MEDIUM_LEASE, 10)
        }),
    ]);
    Ok(())
}

fn lock_table(table: &Table, program: &Path) -> Result<()> {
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
    table.add(LOCKED_TABLE, connections, "worst of 10");
    Ok(())
}

fn saturate_pool(table: &Table, program: &Path) -> Result<()> {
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
    let details = format!("the job uses {busy} connections of 10");
    table.add(SATURATED_POOL, cluster.changes_since(&leader)?, &details);
    Ok(())
}

fn freeze_follower(table: &Table, program: &Path) -> Result<()> {
    let directory = build::temporary_directory()?;
    let servers = etcd::start(directory.path())?;
    let endpoints: Vec<_> = servers
        .iter()
        .map(|server| server.address.to_string())
        .collect();
    let cluster = Cluster::new(program).start(&format!("etcd://{}", endpoints.join(",")), 5)?;
    let leader = cluster.wait_for_agreement(0)?;
    servers
        .first()
        .context("no follower")?
        .signal(Signal::STOP)?;
    sleep(FAULT_TIME);
    table.add(FROZEN_FOLLOWER, cluster.changes_since(&leader)?, "");
    Ok(())
}

fn kill_leaders(
    table: &Table,
    program: &Path,
    figure: Figure,
    lease: Duration,
    rounds: u32,
) -> Result<()> {
    let databases = Databases::start()?;
    // The other cases load the machine while they start.
    sleep(Duration::from_secs(10));
    for (case, store) in databases.all() {
        let mut cluster = Cluster::new(program);
        cluster.lease = lease;
        let times = replace_leaders(cluster.start(&store, 5)?, &store, Signal::KILL, rounds)?;
        let [median, p99, worst] = [50, 99, 100].map(|percent| percentile(&times, percent));
        let details = format!("{case}; median {median:.0} ms, worst {worst:.0} ms of {rounds}");
        table.add(figure, p99, &details);
    }
    Ok(())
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
            sleep(cluster.interval * 2);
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
