//! Three replicas that share a SQLite file. Their leader is killed, an operator makes two bad
//! changes, one replica loses its database, and then all of them do. Open the status page of a
//! replica while the demo runs.
#![expect(clippy::print_stdout, reason = "tells what happens")]
#![expect(
    clippy::disallowed_methods,
    reason = "a program has its own tasks and clock"
)]

#[cfg(unix)]
mod demo;
mod node;

use std::error::Error;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// Starts three replicas, kills their leader, and lets them lose their database.
#[derive(Parser)]
struct Demo {
    /// Keep the replicas at the end, until Ctrl-C
    #[arg(long)]
    keep: bool,
    #[command(subcommand)]
    replica: Option<Replica>,
}

/// The demo starts itself again for each replica.
#[derive(Subcommand)]
enum Replica {
    /// Be one of the replicas
    Node(node::Flags),
}

#[tokio::main]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    let flags: Demo = health_examples::parse_flags();
    match flags.replica {
        Some(Replica::Node(node)) => Ok(node::run(node).await?.exit_process()),
        #[cfg(unix)]
        None => demo::run(flags.keep).await.map(|()| ExitCode::SUCCESS),
        #[cfg(not(unix))]
        None => Err("the demo needs the signals and sockets of Unix".into()),
    }
}
