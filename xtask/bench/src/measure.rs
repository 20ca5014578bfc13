//! The list of measurements. Each is the function `run` of the module with its name.

mod binary;
mod check_run;
mod clean_clone;
mod config;
mod deadline;
mod defaults;
mod events;
mod faults;
mod flood;
mod idle;
mod lag;
mod members;
mod metrics;
mod overload;
mod ready;
mod render;
mod sigterm;
mod throttle;
mod traffic;

use anyhow::Result;

use crate::table::Row;

pub(crate) struct Measurement {
    /// The section of `docs/BENCHMARKS.md` that has the results.
    pub(crate) group: &'static str,
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) run: fn() -> Result<Vec<Row>>,
}

const fn measurement(
    group: &'static str,
    name: &'static str,
    run: fn() -> Result<Vec<Row>>,
    about: &'static str,
) -> Measurement {
    Measurement {
        group,
        name,
        about,
        run,
    }
}

#[rustfmt::skip]
pub(crate) const ALL: &[Measurement] = &[
    measurement("budgets", "clean_clone", clean_clone::run, "duration of `cargo test` in a clean clone"),
    measurement("budgets", "binary", binary::run, "build time, size and memory of the README's first program"),
    measurement("budgets", "idle", idle::run, "CPU time of an idle server with 100 checks (75 s)"),
    measurement("budgets", "ready", ready::run, "instructions of /ready"),
    measurement("budgets", "render", render::run, "CPU time to render a report after a change"),
    measurement("budgets", "check_run", check_run::run, "CPU time to run a trivial check"),
    measurement("budgets", "metrics", metrics::run, "CPU time of /metrics with 1,000 checks"),
    measurement("reliability", "flood", flood::run, "probes during a flood of connections (40 s)"),
    measurement("reliability", "sigterm", sigterm::run, "time from SIGTERM until readiness fails"),
    measurement("reliability", "deadline", deadline::run, "shutdown deadline with a blocked runtime (25 s)"),
    measurement("reliability", "overload", overload::run, "leaderships lost on an overloaded machine (1 min)"),
    measurement("cluster", "defaults", defaults::run, "idle transactions, planned handovers and database stalls (2.5 min)"),
    measurement("cluster", "traffic", traffic::run, "bytes to the store and to peers, with up to 500 members (3 min)"),
    measurement("cluster", "faults", faults::run, "killed leaders, a locked table, a full pool, a frozen etcd (3 min)"),
    measurement("cluster", "members", members::run, "CPU time of 100 members and their PostgreSQL (40 s)"),
    measurement("cluster", "config", config::run, "a change on 100 members; traffic with a full audit log (2 min)"),
    measurement("page", "events", events::run, "memory for 1,000 readers of events and a slow one (1 min)"),
    measurement("lag", "lag", lag::run, "CPU time and memory of replication lag monitoring"),
    measurement("lag", "throttle", throttle::run, "lag of a slow PostgreSQL standby during a backfill (3.5 min)"),
];

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;

    #[test]
    fn each_measurement_has_the_name_of_its_file() {
        let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/src/measure");
        let files = std::fs::read_dir(directory).unwrap();
        let mut files: Vec<_> = files.map(|file| file.unwrap().file_name()).collect();
        let mut names: Vec<_> = ALL
            .iter()
            .map(|it| OsString::from(format!("{}.rs", it.name)))
            .collect();
        files.sort();
        names.sort();
        assert_eq!(files, names);
    }
}
