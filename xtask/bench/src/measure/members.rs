//! The CPU time of 100 members of a cluster and of their PostgreSQL server.

use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use health_bench::{children, cpu_time};

use crate::budgets::{MEMBER_CPU, SERVER_CPU};
use crate::build;
use crate::clock::{milliseconds, now};
use crate::cluster::{Cluster, Databases};
use crate::statistics::{mean, percentile};
use crate::table::Row;

const MEMBERS: u16 = 100;

pub(crate) fn run() -> Result<Vec<Row>> {
    let program = build::members()?.cluster_node;
    let databases = Databases::start()?;
    let cluster = Cluster::new(&program).start(&databases.postgres(), MEMBERS)?;
    let leader = cluster.wait_for_agreement(0)?;
    sleep(Duration::from_secs(10));

    let server_time = || -> Result<f64> {
        let pid = databases.server.pid();
        // A child may have ended.
        let backends = children(pid)?
            .into_iter()
            .filter_map(|it| cpu_time(it).ok());
        Ok(cpu_time(pid)? + backends.sum::<f64>())
    };
    let member_times = || -> Result<Vec<f64>> {
        cluster
            .members
            .iter()
            .map(|it| cpu_time(it.pid()))
            .collect()
    };
    let (begin, server_before, members_before) = (now(), server_time()?, member_times()?);
    sleep(Duration::from_secs(20));
    let percent = 100.0 / milliseconds(begin.elapsed());
    let server = (server_time()? - server_before) * percent;
    let times = member_times()?.into_iter().zip(members_before);
    let members: Vec<_> = times
        .map(|(after, before)| (after - before) * percent)
        .collect();
    let leader = members.get(leader.index).unwrap_or(&f64::NAN);
    let details = format!("mean {:.2} %, leader {leader:.2} %", mean(&members));
    Ok(vec![
        Row::new(SERVER_CPU, "", server),
        Row::new(MEMBER_CPU, "the busiest", percentile(&members, 100)).details(details),
    ])
}
