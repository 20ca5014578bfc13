//! Replays a recorded trace of positions through a monitor, and writes the status at each row.

mod lines;
mod records;
mod report;
mod trace;

use std::fmt::Display;
use std::io::{self, BufRead, IsTerminal, Write};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use csv::WriterBuilder;
use health_examples::{USAGE, fail, positive_duration};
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
    /// The critical limit, whose breach is predicted; the warning limit is 5 s, or half of it if that is
    /// less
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
In: CSV with a header. The columns `t_secs` (seconds, growing), `leader_pos` and
`applied_pos` (positions; a fraction is cut off) are found by their names, and
further ones are ignored.

Out: CSV, a row for each:

  t_secs              as it was read
  lag_secs            age of the oldest entry not applied; the least that it can
                      be, where the trace does not reach back far enough
  level               normal, warning, critical
  conditions          stalled, no_data, follower_ahead, reset, joined by `|`
  forecast_N          lag after the horizon N, as it was written; lo_N and hi_N:
                      where it lies of 90 %
  breach_in_secs      when the lag reaches the threshold; 0 if it has; empty if
                      it will not, or that is not known
  catch_up_in_secs    when it will have caught up, likewise
  alerts              alerts since the previous row: kind:event, joined by
                      `|`, such as lag:firing or lag:resolved

What time alone changes between two rows shows at the later one: its alerts, and
no_data. It is stalled only where the row itself shows that it did not get on.

Example:
  lag_replay --horizon 10,30,60 \\
      < crates/health-lag/tests/data/pg_replication_lag.csv";

/// How many invalid rows are listed.
const NAMED: u64 = 10;

fn main() -> ExitCode {
    let flags = Flags::parse();
    if io::stdin().is_terminal() {
        complain(&"reads a trace from its input, which is the terminal (see --help)");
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

fn run(flags: &Flags, input: impl BufRead, output: impl Write) -> Result<(), Failure> {
    let mut replay = Replay::new(&flags.horizon, flags.threshold)?;
    let mut records = Records::new(input);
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
