//! The `health` command, which probes endpoints, watches nodes and operates clusters.

mod admin;
mod arguments;
mod clock;
mod columns;
mod files;
mod grpc;
mod http_client;
mod output;
mod probe;
mod probe_result;
mod report;
mod target;
mod text;
mod watch;

use std::process::ExitCode;

use tokio::runtime;

use arguments::Command;
use output::{print, print_error};
use text::one_line;

fn main() -> ExitCode {
    run().unwrap_or_else(|error| {
        print_error(&error);
        ExitCode::from(2)
    })
}

fn run() -> Result<ExitCode, String> {
    let command = arguments::parse(lexopt::Parser::from_env())
        .map_err(|error| format!("{error}; see health --help"))?;
    let (passing, text) = match command {
        Command::Print(text) => (true, text),
        Command::Admin(request) => {
            let output = block_on(request.send())?.inspect_err(|reason| print_error(reason));
            (output.is_ok(), output.unwrap_or_default())
        }
        Command::Probe(probe) => {
            let result = block_on(probe::run(&probe))?;
            let line = format!("{}: {}", probe.target, result.reason);
            (result.passing, one_line(&line, usize::MAX) + "\n")
        }
        Command::Watch(nodes) => {
            // A closed output, as with `| head`, ends the command normally.
            let _ = block_on(watch::run(&nodes))?;
            (true, String::new())
        }
    };
    // A closed pipe does not change the exit code.
    let _ = print(&text);
    Ok(ExitCode::from(u8::from(!passing)))
}

fn block_on<T>(future: impl Future<Output = T>) -> Result<T, String> {
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| format!("cannot start: {error}"))?;
    Ok(runtime.block_on(future))
}
