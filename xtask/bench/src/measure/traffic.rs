//! The traffic of a member in a small and in a large cluster: the TCP payload in both directions, including TLS.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::runtime::Runtime;

use crate::budgets::{PEER_TRAFFIC, STORE_TRAFFIC};
use crate::build;
use crate::clock::now;
use crate::cluster::{Cluster, DEFAULT_INTERVAL, Databases};
use crate::proxy::Proxy;
use crate::server::free_address;
use crate::statistics::mean;
use crate::table::Row;

/// Lease and interval are this many times their defaults, so that 500 members do not saturate 2 cores. All polling
/// is proportional to them, and rates are converted to the default timings.
const SLOWDOWN: u32 = 3;
const INTERVAL: Duration = DEFAULT_INTERVAL.saturating_mul(SLOWDOWN);

pub(crate) fn run() -> Result<Vec<Row>> {
    let program = build::members()?.cluster_node;
    Ok(vec![store_traffic(&program)?, peer_traffic(&program)?])
}

fn store_traffic(program: &Path) -> Result<Row> {
    let runtime = Runtime::new()?;
    let start = |size| -> Result<_> {
        let databases = Databases::start()?;
        let (mut cluster, mut proxies) = (slow_cluster(program), Vec::new());
        for id in 0..size {
            let proxy = Proxy::start(&runtime, databases.server.address)?;
            let store = format!("postgres://postgres@{}/postgres", proxy.address);
            cluster.start_member(&format!("{id:03}"), &store)?;
            proxies.push(proxy);
        }
        Ok((cluster, proxies, databases))
    };
    let (small, small_proxies, _small_store) = start(10)?;
    let (large, large_proxies, _large_store) = start(500)?;
    let (small_leader, large_leader) = (small.wait_for_agreement(0)?, large.wait_for_agreement(0)?);
    sleep(INTERVAL * 5);
    let [small_rates, large_rates] = rates([&small_proxies, &large_proxies], 9);
    let changes = small.changes_since(&small_leader)? + large.changes_since(&large_leader)?;
    ensure!(
        changes < 1.0,
        "the cluster was not quiet: its leader changed"
    );

    let (large, small) = (mean(&large_rates), mean(&small_rates));
    let large_rest = mean_without_successors(large_rates, large_leader.index);
    let small_rest = mean_without_successors(small_rates, small_leader.index);
    Ok(Row::new(STORE_TRAFFIC, "", large / small).details(format!(
        "{large:.0} ÷ {small:.0} B/s; without the three successors {large_rest:.0} ÷ {small_rest:.0} B/s = {:.2}",
        large_rest / small_rest
    )))
}

/// The first three members beside the leader poll the lease often, which weighs more in a small cluster.
fn mean_without_successors(mut rates: Vec<f64>, leader: usize) -> f64 {
    let leader = rates.remove(leader);
    rates.splice(..3, [leader]);
    mean(&rates)
}

fn peer_traffic(program: &Path) -> Result<Row> {
    let runtime = Runtime::new()?;
    let start = |size| -> Result<_> {
        let databases = Databases::start()?;
        let (mut cluster, mut proxies) = (slow_cluster(program), Vec::new());
        for id in 0..size {
            let listener = free_address()?;
            let proxy = Proxy::start(&runtime, listener)?;
            let listen = format!("--peer-listen={listener}");
            let advertise = format!("--peer-advertise={}", proxy.address);
            cluster.start_member_with(
                &format!("{id:03}"),
                &databases.postgres(),
                &[&listen, &advertise],
            )?;
            proxies.push(proxy);
        }
        cluster.wait_for_agreement(0)?;
        Ok((cluster, proxies, databases))
    };
    let (_small, small_proxies, small_store) = start(20)?;
    let (_large, large_proxies, large_store) = start(100)?;
    sleep(INTERVAL * 3);
    drop((small_store, large_store));
    sleep(INTERVAL * 2);
    let [small, large] = rates([&small_proxies, &large_proxies], 3).map(|rates| mean(&rates));
    Ok(Row::new(PEER_TRAFFIC, "", large / small).details(format!("{large:.0} ÷ {small:.0} B/s")))
}

fn slow_cluster(program: &Path) -> Cluster {
    let mut cluster = Cluster::new(program);
    cluster.lease *= SLOWDOWN;
    cluster.interval *= SLOWDOWN;
    cluster
}

/// Measures for some intervals. Returns the bytes per second of each member, at the default timings.
fn rates(clusters: [&[Proxy]; 2], intervals: u32) -> [Vec<f64>; 2] {
    for proxy in clusters.into_iter().flatten() {
        proxy.take_bytes();
    }
    let begin = now();
    sleep(INTERVAL * intervals);
    let seconds = (begin.elapsed() / SLOWDOWN).as_secs_f64();
    clusters.map(|proxies| proxies.iter().map(|it| it.take_bytes() / seconds).collect())
}
