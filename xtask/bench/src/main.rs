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

use std::process::ExitCode;

use anyhow::{Result, bail};
use measure::Measurement;

const HELP: &str = "\
Runs measurements, and compares their results with the budgets.

Usage: cargo xtask bench [NAME…] [--json] [--list]

  NAME     a measurement or a group of them (default: all)
  --json   print the results as JSON
  --list   list the measurements and their groups

Exit code: 0 all budgets met, 1 a budget missed or not measured, 2 wrong usage.
";

fn main() -> ExitCode {
    let (selected, as_json) = match parse(lexopt::Parser::from_env()) {
        Ok(Command::Measure { selected, as_json }) => (selected, as_json),
        Ok(Command::Print(text)) => {
            print!("{text}");
            return ExitCode::SUCCESS;
        }
        Err(error) => {
            eprintln!("{error}");
            return ExitCode::from(2);
        }
    };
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
    let text = if as_json {
        table::json(&rows)
    } else {
        table::markdown(&rows)
    };
    println!("{text}");
    if failed || rows.iter().any(table::Row::misses_budget) {
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

enum Command {
    Print(String),
    Measure {
        selected: Vec<&'static Measurement>,
        as_json: bool,
    },
}

fn parse(mut parser: lexopt::Parser) -> Result<Command> {
    use lexopt::prelude::{Long, Short, Value, ValueExt};
    let (mut names, mut as_json) = (Vec::new(), false);
    while let Some(argument) = parser.next()? {
        match argument {
            Long("json") => as_json = true,
            Long("list") => return Ok(Command::Print(list())),
            Long("help") | Short('h') => return Ok(Command::Print(HELP.to_owned())),
            Value(name) => names.push(name.string()?),
            other => return Err(other.unexpected().into()),
        }
    }
    let selected = select(&names)?;
    Ok(Command::Measure { selected, as_json })
}

fn list() -> String {
    let line = |it: &Measurement| format!("{:<13}{:<13}{}\n", it.group, it.name, it.about);
    measure::ALL.iter().map(line).collect()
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
            ["traffic", "faults", "members", "config"]
        );
        assert!(select(&["speed".to_owned()]).is_err());
    }
}
