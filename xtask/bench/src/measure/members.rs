//! The CPU time of 100 members of a cluster.

use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use health_bench::cpu_time;

use crate::budgets::MEMBER_CPU;
use crate::build;
use crate::clock::{milliseconds, now};
use crate::cluster::{Cluster, Databases};
use crate::statistics::{median, percentile};
use crate::table::Table;

const MEMBERS: u16 = 100;

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::members()?.cluster_node;
    let databases = Databases::start()?;
    let cluster = Cluster::new(&program).start(&databases.postgres(), MEMBERS)?;
    cluster.wait_for_agreement(0)?;
    sleep(cluster.interval * 5);

    let cpu_times = || -> Result<Vec<f64>> {
        let members = cluster.members.iter();
        members.map(|member| cpu_time(member.pid())).collect()
    };
    let (begin, before) = (now(), cpu_times()?);
    sleep(Duration::from_secs(20));
    let (elapsed, after) = (milliseconds(begin.elapsed()), cpu_times()?);
    let percent = |(after, before)| 100.0 * (after - before) / elapsed;
    let shares: Vec<f64> = after.into_iter().zip(before).map(percent).collect();
    let details = format!("median {:.2} %", median(&shares));
    table.add(MEMBER_CPU, percentile(&shares, 100), &details);
    Ok(())
}
