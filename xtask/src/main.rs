//! The tasks of the project: `cargo xtask COMMAND`. Each task has its own module.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command-line tool prints to its terminal"
)]

mod ci;
mod clock;
mod debian;
mod environment;
mod example;
mod fuzz;
mod guides;
mod http;
mod kubernetes;
mod markdown;
mod release;
mod servers;
mod simulate;
mod skipped;
mod soak;
mod tidy;
mod tools;
mod workspace;

use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;
use xshell::cmd;

/// The tasks of the project
#[derive(Parser)]
#[command(bin_name = "cargo xtask")]
enum Task {
    /// Run the steps that a change must pass
    Ci(ci::Options),
    /// Check the layers of the crates, their log lines and the links in the documents
    Tidy,
    /// Run the benchmarks; arguments are passed to health-bench
    #[command(disable_help_flag = true)]
    Bench {
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Test the Kubernetes manifests with real pods; needs root
    Kubernetes(kubernetes::Options),
    /// Test with pinned, newer releases of PostgreSQL, MySQL, Redis and Valkey; needs micromamba
    Servers,
    /// Run the long tests: the matrix of clients and faults, leaks, random schedules, fuzzing
    Soak(soak::Options),
    /// Test the engine with random schedules, or repeat one
    Simulate(simulate::Options),
    /// Check packages, minimum versions, each feature, other targets, Rocket and recipes; publishes
    /// nothing
    ReleaseCheck(release::Options),
}

fn main() -> ExitCode {
    if let Err(error) = run(Task::parse()) {
        eprintln!("xtask: {error:#}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn run(task: Task) -> Result<()> {
    environment::forget_package()?;

    let sh = &workspace::shell()?;
    match task {
        Task::Ci(options) => ci::run(sh, &options),
        Task::Tidy => tidy::run(sh),
        Task::Bench { arguments } => {
            // Not `cargo run`, whose variables the program would pass on to its own builds.
            cmd!(sh, "cargo build --release -p health-bench").run()?;
            let bench = workspace::target(sh)?.join("release/health-bench");
            Ok(cmd!(sh, "{bench} {arguments...}").run()?)
        }
        Task::Kubernetes(options) => kubernetes::run(sh, &options),
        Task::Servers => skipped::list_after(sh, || servers::run(sh)),
        Task::Soak(options) => skipped::list_after(sh, || soak::run(sh, &options)),
        Task::Simulate(options) => simulate::run(sh, &options),
        Task::ReleaseCheck(options) => release::run(sh, &options),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_passed_to_the_benchmarks() {
        let given = ["--help", "idle", "--quick"];
        let task = Task::try_parse_from(["xtask", "bench"].iter().chain(&given));
        assert!(matches!(task, Ok(Task::Bench { arguments }) if arguments == given));
    }
}
