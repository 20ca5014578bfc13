//! Replays a recorded trace of positions through a monitor, and writes the status at each row.

mod lines;
mod records;
mod report;
mod trace;

use std::fmt::Display;
use std::io::{self, BufReader, IsTerminal, Read, Write};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use csv::WriterBuilder;
use encoding_rs_io::DecodeReaderBytes;
use health_examples::{USAGE, fail, parse_flags, positive_duration};
use thiserror::Error;

use records::Records;
use report::{Replay, SetupError};
use trace::{Columns, TraceError};

/// Replays a recorded trace of positions through a monitor, and writes the status at each row.
#[derive(Parser)]
#[command(name = "lag_replay", after_help = FORMATS)]
struct Flags {
    /// How far ahead to forecast: plain seconds, or 500ms, 2s, 1m
    #[arg(
        long,
        value_name = "TIME",
        value_delimiter = ',',
        default_value = "10,30,60"
    )]
    #[arg(value_parser = Horizon::parse)]
    horizon: Vec<Horizon>,
    /// The critical limit, whose breach is predicted; the warning limit is 5 s, or half of it if
    /// that is less
    #[arg(long, value_name = "TIME", default_value = "30", value_parser = positive_duration)]
    threshold: Duration,
    /// Skip invalid rows, and count them on stderr; otherwise the first one ends the replay
    #[arg(long)]
    skip_bad: bool,
}

/// How far ahead to forecast.
#[derive(Clone, Debug)]
struct Horizon {
    /// The text of the flag, for the names of the columns.
    text: String,
    time: Duration,
}

impl Horizon {
    fn parse(text: &str) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        Ok(Self {
            text: text.to_owned(),
            time: positive_duration(text)?,
        })
    }
}

const FORMATS: &str = "\
The input is CSV with a header. It needs the columns `t_secs` (increasing
seconds), `leader_pos` and `applied_pos` (positions; fractions are truncated).
Other columns are ignored. A row with more fields than the header is invalid.

The output is CSV, with one row for each row of the input:

  t_secs              the time of the input row
  lag_secs            the age of the oldest entry that is not applied; a lower
                      bound where the trace does not reach back far enough
  level               normal, warning or critical
  conditions          stalled, no_data, follower_ahead, reset, joined by `|`
  forecast_N          the predicted lag at the horizon N
  lo_N, hi_N          the interval of that prediction
  breach_in_secs      the time until the lag reaches the threshold; 0 if it has,
                      and empty if it will not or the lag is unknown
  catch_up_in_secs    the time until the follower has caught up, likewise
  alerts              the alerts since the previous row as kind:event, joined by
                      `|`, such as lag:firing or lag:resolved

Alerts and no_data that arise between two rows appear in the later row. A row is
only marked as stalled if its own positions show no progress.

Example:
  lag_replay --horizon 10,30,60 \\
      < crates/health-lag/tests/data/pg_replication_lag.csv";

/// How many invalid rows are listed.
const NAMED: u64 = 10;

fn main() -> ExitCode {
    let flags: Flags = parse_flags();
    if io::stdin().is_terminal() {
        complain(&"waiting for a trace on standard input, which is a terminal (see --help)");
    }
    match run(&flags, io::stdin().lock(), io::stdout().lock()) {
        Ok(()) => ExitCode::SUCCESS,
        // A reader such as `head` may close the pipe early.
        Err(Failure::Write(error)) if is_broken_pipe(&error) => ExitCode::SUCCESS,
        Err(failure @ Failure::Setup(_)) => fail(USAGE, &failure),
        Err(failure) => fail(1, &failure),
    }
}

fn complain(message: &dyn Display) {
    let _ = writeln!(io::stderr(), "lag_replay: {message}");
}

/// Why the replay ended early.
#[derive(Debug, Error)]
enum Failure {
    #[error(transparent)]
    Setup(#[from] SetupError),
    #[error("cannot read the trace: {0}")]
    Read(csv::Error),
    #[error("line {line}: {source}")]
    Header { line: u64, source: TraceError },
    #[error("line {line}: {message}; to skip invalid rows, use --skip-bad")]
    Row { line: u64, message: String },
    #[error("cannot write the report: {0}")]
    Write(csv::Error),
}

fn is_broken_pipe(error: &csv::Error) -> bool {
    matches!(error.kind(), csv::ErrorKind::Io(io) if io.kind() == io::ErrorKind::BrokenPipe)
}

fn run(flags: &Flags, input: impl Read, output: impl Write) -> Result<(), Failure> {
    let mut replay = Replay::new(&flags.horizon, flags.threshold)?;
    // Some programs write a byte order mark, and PowerShell writes UTF-16.
    let mut records = Records::new(BufReader::new(DecodeReaderBytes::new(input)));
    let (line, columns) = match records.read().map_err(Failure::Read)? {
        None => (1, Err(TraceError::Empty)),
        Some(header) => (header.line, Columns::of(header.fields.as_ref())),
    };
    let columns = columns.map_err(|source| Failure::Header { line, source })?;
    let mut writer = WriterBuilder::new().from_writer(output);
    writer
        .write_record(replay.header())
        .map_err(Failure::Write)?;

    let mut skipped = 0_u64;
    let ended = loop {
        let record = match records.read() {
            Ok(Some(record)) => record,
            Ok(None) => break Ok(()),
            Err(error) => break Err(Failure::Read(error)),
        };
        let fields = columns
            .row(record.fields.as_ref())
            .map_err(|error| error.to_string())
            .and_then(|row| replay.row(&row).map_err(|error| error.to_string()));
        match fields {
            Ok(fields) => writer.write_record(fields).map_err(Failure::Write)?,
            Err(message) => {
                let line = record.line;
                if !flags.skip_bad {
                    break Err(Failure::Row { line, message });
                }
                skipped += 1;
                if skipped <= NAMED {
                    complain(&format_args!("line {line}: {message}; left out"));
                }
                records.give_up(record);
            }
        }
    };
    match skipped {
        0 => {}
        1 => complain(&"1 bad row left out"),
        _ => complain(&format_args!("{skipped} bad rows left out")),
    }
    // The rows before an error are written.
    writer
        .flush()
        .map_err(|error| Failure::Write(error.into()))?;
    ended
}
