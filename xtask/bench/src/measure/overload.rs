//! How often clusters of 5 lose their leader while the machine has twice the CPU load that it can
//! carry.

use std::hint::spin_loop;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{available_parallelism, scope, sleep};
use std::time::Duration;

use anyhow::Result;

use crate::budgets::OVERLOAD;
use crate::build;
use crate::cluster::{Cluster, Databases};
use crate::table::Table;

/// `HEALTH_SOAK=1` makes it 10 minutes.
fn duration() -> Duration {
    let minutes = std::env::var_os("HEALTH_SOAK").map_or(1, |_| 10);
    Duration::from_mins(minutes)
}

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::members()?.cluster_node;
    let databases = Databases::start()?;
    let mut clusters = Vec::new();
    for (case, database) in databases.all() {
        let cluster = Cluster::new(&program).start(&database, 5)?;
        let leader = cluster.wait_for_agreement(0)?;
        clusters.push((case, cluster, leader));
    }
    let stop = AtomicBool::new(false);
    scope(|threads| {
        for _ in 0..available_parallelism().map_or(2, usize::from) * 2 {
            threads.spawn(|| {
                while !stop.load(Ordering::Relaxed) {
                    spin_loop();
                }
            });
        }
        sleep(duration());
        stop.store(true, Ordering::Relaxed);
    });
    for (case, cluster, first) in clusters {
        let losses = cluster.changes_since(&first)?;
        table.add(OVERLOAD, losses, &format!("{case}; in {:?}", duration()));
    }
    Ok(())
}
