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
mod costs;
mod etcd;
mod measure;
mod postgres;
mod proxy;
mod server;
mod statistics;
mod table;

use std::io::{Write, stdout};
use std::process::ExitCode;

use anyhow::{Result, bail};
use clap::{CommandFactory, Parser, error::ErrorKind};
use measure::Measurement;
use tabwriter::TabWriter;

/// Runs measurements, and compares their results with the budgets.
#[derive(Parser)]
#[command(
    bin_name = "cargo xtask bench",
    after_help = "Exit code: 0 all budgets met, 1 a budget missed or not measured, 2 wrong usage."
)]
struct Arguments {
    /// Measurements or groups of them (default: all)
    names: Vec<String>,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// List the measurements and their groups
    #[arg(long)]
    list: bool,
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    let selected = select(&arguments.names).unwrap_or_else(|error| {
        Arguments::command()
            .error(ErrorKind::InvalidValue, error)
            .exit()
    });
    if arguments.list {
        let mut table = TabWriter::new(stdout());
        for it in selected {
            writeln!(table, "{}\t{}\t{}", it.group, it.name, it.about)?;
        }
        table.flush()?;
        return Ok(ExitCode::SUCCESS);
    }
    raise_descriptor_limit();
    let mut rows = Vec::new();
    let mut failed = false;
    for measurement in selected {
        eprintln!("measuring {} …", measurement.name);
        match (measurement.run)() {
            Ok(measured) => rows.extend(measured),
            Err(error) => {
                failed = true;
                eprintln!("{}: not measured: {error:#}", measurement.name);
            }
        }
    }
    if arguments.json {
        println!("{}", table::json(&rows));
    } else {
        table::write_markdown(stdout(), &rows)?;
    }
    if failed || rows.iter().any(table::Row::misses_budget) {
        return Ok(ExitCode::FAILURE);
    }
    Ok(ExitCode::SUCCESS)
}

/// The measurements with these names or groups, in the order of the list; all if there are no names.
fn select(names: &[String]) -> Result<Vec<&'static Measurement>> {
    let has_name = |it: &Measurement, name: &String| it.name == name || it.group == name;
    for name in names {
        if !measure::ALL.iter().any(|it| has_name(it, name)) {
            bail!("no measurement or group is named `{name}`; `--list` lists them");
        }
    }
    let is_selected =
        |it: &&Measurement| names.is_empty() || names.iter().any(|name| has_name(it, name));
    Ok(measure::ALL.iter().filter(is_selected).collect())
}

/// Some measurements open thousands of connections. The servers inherit the limit.
fn raise_descriptor_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // If it fails, the measurements that need more descriptors fail too.
    let _ = setrlimit(Resource::Nofile, limit);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(names: &[&str]) -> Vec<&'static str> {
        let names: Vec<_> = names.iter().map(|&name| name.to_owned()).collect();
        let selected = select(&names).unwrap();
        selected
            .iter()
            .map(|measurement| measurement.name)
            .collect()
    }

    #[test]
    fn names_and_groups_select_measurements() {
        assert_eq!(selected(&[]).len(), measure::ALL.len());
        assert_eq!(
            selected(&["render", "ready", "render"]),
            ["ready", "render"]
        );
        assert_eq!(
            selected(&["cluster"]),
            ["defaults", "traffic", "faults", "members", "config"]
        );
        assert!(select(&["speed".to_owned()]).is_err());
    }
}
