//! Flags and output of the `node`, `cluster_node` and `lag_replay` programs.
#![allow(clippy::missing_errors_doc, reason = "the crate is not published")]

mod arguments;
pub mod shutdown_flags;

use std::error::Error;
use std::fmt::Display;
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

pub use arguments::{parse_flags, read_file};
pub use health_core::integration::duration::parse_flag as duration;

// Only `node` uses these. They cannot be dev-dependencies, because those cannot be optional.
#[cfg(feature = "etcd")]
use health_etcd as _;
#[cfg(feature = "grpc")]
use {health_grpc as _, tonic as _};
#[cfg(feature = "databases")]
use {health_mysql as _, health_nats as _, health_postgres as _, health_redis as _};

/// The exit code for wrong usage, the same as that of `clap`.
pub const USAGE: u8 = 2;

/// Prints the error that ends a program, and returns the exit code.
pub fn fail(code: u8, error: &dyn Display) -> ExitCode {
    // `eprintln` panics if stderr is closed.
    let _ = writeln!(io::stderr(), "error: {error}");
    code.into()
}

/// Prints to stdout on a separate thread, because a full pipe that is not read would block the
/// caller.
pub fn print(text: String) {
    // The program works without the text too, so errors are ignored.
    let _ = std::thread::Builder::new()
        .name("print".to_owned())
        .spawn(move || {
            let mut stdout = io::stdout();
            stdout.write_all(text.as_bytes())?;
            stdout.flush()
        });
}

/// Parses a duration that must not be 0, such as an interval.
pub fn positive_duration(text: &str) -> Result<Duration, Box<dyn Error + Send + Sync>> {
    match duration(text)? {
        Duration::ZERO => Err("must be more than 0".into()),
        duration => Ok(duration),
    }
}
