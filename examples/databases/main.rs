//! Checks real servers regularly, and prints a line for each result.
//!
//! Needs the feature `databases`.

use std::collections::HashMap;
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgGroup, Parser, value_parser};
use health_checks::InvalidCheck;
use health_core::{EventKind, Health, Registration, Subscription};
use health_etcd::EtcdCheck;
use health_examples::{USAGE, fail, positive_duration, verdict_table};
use health_mysql::MysqlCheck;
use health_nats::NatsCheck;
use health_postgres::PostgresCheck;
use health_redis::RedisCheck;
use health_shutdown::Shutdown;

/// Checks real servers regularly, and prints a line for each result.
///
/// Ends with 1 after --rounds if a check was not healthy in its last run.
#[derive(Parser)]
#[command(name = "databases", after_help = EXAMPLES)]
#[command(group = ArgGroup::new("servers").required(true).multiple(true))]
struct Flags {
    /// postgres://USER:PASSWORD@HOST:PORT/DATABASE; each server may be repeated
    #[arg(long, value_name = "URL", group = "servers")]
    postgres: Vec<String>,
    /// mysql://USER:PASSWORD@HOST:PORT/DATABASE, MariaDB too
    #[arg(long, value_name = "URL", group = "servers")]
    mysql: Vec<String>,
    /// redis://:PASSWORD@HOST:PORT/DATABASE
    #[arg(long, value_name = "URL", group = "servers")]
    redis: Vec<String>,
    /// http://USER:PASSWORD@HOST:PORT
    #[arg(long, value_name = "URL", group = "servers")]
    etcd: Vec<String>,
    /// nats://USER:PASSWORD@HOST:PORT or nats://TOKEN@HOST:PORT
    #[arg(long, value_name = "URL", group = "servers")]
    nats: Vec<String>,
    /// How often each server is checked
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = positive_duration)]
    interval: Duration,
    /// End after every check has run N times; without it, on Ctrl-C
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    rounds: Option<u64>,
}

const EXAMPLES: &str = "\
Examples:
  databases --postgres postgres://app@127.0.0.1/app --redis redis://127.0.0.1
  databases --etcd http://127.0.0.1:2379 --interval 500ms --rounds 10";

#[tokio::main]
async fn main() -> ExitCode {
    let flags = Flags::parse();
    let checks = match checks(&flags) {
        Ok(checks) => checks,
        Err(error) => return fail(USAGE, &error),
    };
    match run(&flags, checks).await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => fail(1, &error),
    }
}

fn checks(flags: &Flags) -> Result<Vec<Registration>, InvalidCheck> {
    let mut checks = Vec::new();
    checks.extend(connect(
        "postgres",
        &flags.postgres,
        PostgresCheck::connect,
    )?);
    checks.extend(connect("mysql", &flags.mysql, MysqlCheck::connect)?);
    checks.extend(connect("redis", &flags.redis, RedisCheck::connect)?);
    checks.extend(connect("etcd", &flags.etcd, EtcdCheck::connect)?);
    checks.extend(connect("nats", &flags.nats, NatsCheck::connect)?);
    // Without thresholds, each result shows at once.
    let shown = |check: Registration| check.interval(flags.interval).thresholds(1, 1);
    Ok(checks.into_iter().map(shown).collect())
}

/// A check for each server of a kind: `redis`, `redis-2` and so on.
fn connect<C: Into<Registration>>(
    kind: &str,
    urls: &[String],
    connect: impl Fn(&str) -> Result<C, InvalidCheck>,
) -> Result<Vec<Registration>, InvalidCheck> {
    let named = |(number, url): (u32, &String)| {
        let name = match number {
            1 => kind.to_owned(),
            _ => format!("{kind}-{number}"),
        };
        Ok(connect(url)?.into().named(name))
    };
    (1..).zip(urls).map(named).collect()
}

/// Whether all checks were healthy in the last round.
async fn run(flags: &Flags, checks: Vec<Registration>) -> Result<bool, Box<dyn std::error::Error>> {
    let health = Health::new();
    let count = checks.len();
    for check in checks {
        health.register(check)?;
    }
    let results = health.subscribe();
    health.start()?;
    let shutdown = Shutdown::of(&health).install()?;
    tokio::select! {
        () = print(results, count, flags.rounds) => {}
        _ = shutdown.announced() => {}
    }
    health.stop().await;
    let well = health.report().checks.iter().all(|check| check.healthy());
    Ok(well || flags.rounds.is_none())
}

/// Prints the results, until each check has run the given number of rounds.
async fn print(mut results: Subscription, checks: usize, rounds: Option<u64>) {
    let mut out = anstream::AutoStream::auto(io::stdout());
    // The reader may close the pipe early.
    let _ = writeln!(out, "{}", verdict_table::head());
    let mut runs = HashMap::new();
    while let Some(event) = results.next().await {
        if let EventKind::Result { check } = &event.kind {
            let _ = writeln!(out, "{}", verdict_table::line(check));
            runs.insert(check.name().to_owned(), check.runs);
        }
        if let Some(rounds) = rounds
            && runs.len() == checks
            && runs.values().all(|runs| *runs >= rounds)
        {
            return;
        }
    }
}
