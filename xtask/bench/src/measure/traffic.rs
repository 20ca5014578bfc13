//! The traffic of a member in a small and in a large cluster: the TCP payload in both directions,
//! including TLS.

use std::path::Path;
use std::thread::{scope, sleep};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};

use crate::budgets::{Figure, PEER_TRAFFIC, STORE_TRAFFIC};
use crate::clock::now;
use crate::cluster::{Cluster, Databases};
use crate::meter::Meter;
use crate::server::free_address;
use crate::table::Table;
use crate::{build, postgres};

/// Lease and interval are this many times their defaults. All polling is proportional to them, so
/// rates can be converted to the default timings. While members join, each member reads the whole
/// list in every interval: with 500 members that takes about 13 s of CPU time, which must fit into
/// an interval.
const STORE_SLOWDOWN: u32 = 8;
const PEER_SLOWDOWN: u32 = 3;
/// An overloaded machine takes longer for each further member, and would not become quiet.
const START_LIMIT: Duration = Duration::from_mins(2);

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = &build::members()?.cluster_node;
    let store = |size| store_traffic(program, size);
    let peers = |size| peer_traffic(program, size);
    table.attempt("store traffic", || {
        compare(table, STORE_TRAFFIC, store, [500, 10])
    });
    table.attempt("peer traffic", || {
        compare(table, PEER_TRAFFIC, peers, [100, 20])
    });
    Ok(())
}

/// Measures both sizes at the same time. `traffic` returns the bytes per second of a whole cluster,
/// at the default timings.
fn compare(
    table: &Table,
    figure: Figure,
    traffic: impl Fn(u16) -> Result<f64> + Sync,
    [large, small]: [u16; 2],
) -> Result<()> {
    let per_member = |size| anyhow::Ok(traffic(size)? / f64::from(size));
    let (small, large) = scope(|threads| {
        let (small, large) = (threads.spawn(|| per_member(small)), per_member(large));
        (small.join(), large)
    });
    let (small, large) = (small.map_err(|_| anyhow!("it panicked"))??, large?);
    table.add(
        figure,
        large / small,
        &format!("{large:.0} ÷ {small:.0} B/s"),
    );
    Ok(())
}

fn store_traffic(program: &Path, size: u16) -> Result<f64> {
    let (meter, databases) = (Meter::new()?, Databases::start()?);
    let store = postgres::url(meter.proxy(databases.server.address)?);
    let (mut cluster, begin) = (slow_cluster(program, STORE_SLOWDOWN), now());
    for id in 0..size {
        ensure!(
            begin.elapsed() < START_LIMIT,
            "only {id} members started in {START_LIMIT:?}"
        );
        cluster.start_member(&format!("{id:03}"), &store)?;
    }
    let leader = cluster.wait_for_leader(0)?;
    sleep(cluster.interval * 5);
    let rate = meter.rate(cluster.interval * 9);
    // A request to each member is expensive in a large cluster, so it waits until the members have
    // finished joining.
    let changes = cluster.changes_since(&leader)?;
    ensure!(
        changes < 1.0,
        "the cluster was not quiet: its leader changed"
    );
    Ok(rate * f64::from(STORE_SLOWDOWN))
}

fn peer_traffic(program: &Path, size: u16) -> Result<f64> {
    let (meter, databases) = (Meter::new()?, Databases::start()?);
    let (mut cluster, store) = (slow_cluster(program, PEER_SLOWDOWN), databases.postgres());
    for id in 0..size {
        let listener = free_address()?;
        let listen = format!("--peer-listen={listener}");
        let advertise = format!("--peer-advertise={}", meter.proxy(listener)?);
        cluster.start_member_with(&format!("{id:03}"), &store, &[&listen, &advertise])?;
    }
    cluster.wait_for_agreement(0)?;
    sleep(cluster.interval * 3);
    drop(databases);
    sleep(cluster.interval * 2);
    Ok(meter.rate(cluster.interval * 3) * f64::from(PEER_SLOWDOWN))
}

fn slow_cluster(program: &Path, slowdown: u32) -> Cluster {
    let mut cluster = Cluster::new(program);
    cluster.lease *= slowdown;
    cluster.interval *= slowdown;
    cluster
}
