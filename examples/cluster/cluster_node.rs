//! One replica of a cluster. Start several with the same `--store`, and open `/health/ui` of any of
//! them.
#![expect(clippy::print_stdout, reason = "says where it listens, and who leads")]
#![expect(clippy::print_stderr, reason = "says why it does not start")]

mod node;

use std::process::ExitCode;

use clap::Parser;

/// A replica that knows the others, at /health/cluster and /health/ui. One of them leads.
#[derive(Parser)]
struct Command {
    #[command(flatten)]
    node: node::Flags,
}

#[tokio::main]
async fn main() -> ExitCode {
    let command: Command = health_examples::parse_flags();
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .init();
    match node::run(command.node).await {
        Ok(report) => report.exit_process(),
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
