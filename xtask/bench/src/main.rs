//! `cargo xtask bench`: runs measurements, and compares their results with the budgets.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command line program"
)]

mod budgets;
mod build;
mod callgrind;
mod client;
mod clock;
mod cluster;
mod etcd;
mod haproxy;
mod measure;
mod meter;
mod nginx;
mod postgres;
mod server;
mod statistics;
mod table;

use std::collections::BTreeSet;
use std::process::ExitCode;

use clap::{Parser, builder::PossibleValuesParser};
use rustix::process::{Resource, getrlimit, setrlimit};

use table::Table;

/// Runs measurements, and exits with 1 if one of them fails or misses its budget.
#[derive(Parser)]
#[command(bin_name = "cargo xtask bench")]
struct Arguments {
    /// Measurements or groups of them; all by default
    #[arg(value_parser = known_names())]
    names: Vec<String>,
}

fn known_names() -> PossibleValuesParser {
    let names = measure::ALL.iter().flat_map(|entry| [entry.0, entry.1]);
    PossibleValuesParser::new(names.collect::<BTreeSet<_>>())
}

fn main() -> ExitCode {
    let Arguments { names } = Arguments::parse();
    raise_descriptor_limit();
    let table = Table::new();
    for (group, name, run) in measure::ALL {
        if names.is_empty() || names.iter().any(|arg| arg == group || arg == name) {
            let begin = clock::now();
            table.attempt(name, || run(&table));
            eprintln!("`{name}` took {:.0?}", begin.elapsed());
        }
    }
    table.exit_code()
}

/// Some measurements open thousands of connections. The servers inherit the limit.
fn raise_descriptor_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // If it fails, the measurements that need more descriptors fail too.
    let _ = setrlimit(Resource::Nofile, limit);
}
