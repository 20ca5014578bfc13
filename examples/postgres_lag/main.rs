//! Watches the replication lag of a PostgreSQL primary. Prints each change, and a table regularly.

mod table;

use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, value_parser};
use health_core::Health;
use health_examples::{USAGE, fail, positive_duration};
use health_lag::{
    FollowerStatus, LagEvent, LagMonitor, LagSubscription, PollError, Poller, Polling,
};
use health_postgres::InvalidCheck;
use health_postgres::lag::{PostgresPrimary, PostgresSlots, PostgresStandby};
use health_shutdown::Shutdown;

/// Watches the replication lag of a PostgreSQL primary. Prints each change, and a table regularly.
///
/// With --rounds, the exit code is 1 if a follower was not healthy in the last table.
#[derive(Parser)]
#[command(name = "postgres_lag", after_help = EXAMPLE)]
struct Flags {
    /// postgres://USER:PASSWORD@HOST:PORT/DATABASE, of a user with `pg_monitor`
    #[arg(long, value_name = "URL")]
    primary: String,
    /// Watch its replication slots too
    #[arg(long)]
    slots: bool,
    /// Query a standby too; may be repeated
    #[arg(long, value_name = "NAME=URL", value_parser = standby)]
    standby: Vec<(String, String)>,
    /// A standby that must be there, by its `application_name` (walreceiver by default); may be repeated
    #[arg(long, value_name = "NAME")]
    expect: Vec<String>,
    /// How often to poll: 200ms, 2s, 1m or plain seconds
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = positive_duration)]
    interval: Duration,
    /// How often to print a table
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = positive_duration)]
    table: Duration,
    /// The lag from which on the level is warning
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = positive_duration)]
    warning: Duration,
    /// The lag from which on the level is critical
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = positive_duration)]
    critical: Duration,
    /// End after this many tables; by default on Ctrl-C
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    rounds: Option<u32>,
}

fn standby(text: &str) -> Result<(String, String), &'static str> {
    let (name, url) = text.split_once('=').ok_or("write NAME=URL")?;
    Ok((name.to_owned(), url.to_owned()))
}

const EXAMPLE: &str = "\
Example:
  postgres_lag --primary postgres://watcher:secret@127.0.0.1/postgres --slots";

/// The prefix for the names of slots, because a standby may have the same name.
const SLOT: &str = "slot:";

#[tokio::main]
async fn main() -> ExitCode {
    let flags = Flags::parse();
    let sources = match Sources::new(&flags) {
        Ok(sources) => sources,
        Err(error) => return fail(USAGE, &error),
    };
    match run(&flags, sources).await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => fail(1, &error),
    }
}

/// The servers to poll.
struct Sources {
    primary: PostgresPrimary,
    slots: Option<PostgresSlots>,
    standbys: Vec<(String, PostgresStandby)>,
}

impl Sources {
    fn new(flags: &Flags) -> Result<Self, InvalidCheck> {
        let slots = flags.slots.then(|| PostgresSlots::connect(&flags.primary));
        let standbys = flags
            .standby
            .iter()
            .map(|(name, url)| Ok((name.clone(), PostgresStandby::connect(name, url)?)));
        Ok(Self {
            primary: PostgresPrimary::connect(&flags.primary)?,
            slots: slots.transpose()?,
            standbys: standbys.collect::<Result<_, _>>()?,
        })
    }
}

/// The polls of one server.
struct Polled {
    name: String,
    /// The prefix for the names of its followers.
    prefix: &'static str,
    polling: Polling,
    /// The last error that was printed.
    error: Option<String>,
}

impl Polled {
    fn start(name: &str, prefix: &'static str, poller: Poller) -> Result<Self, PollError> {
        Ok(Self {
            name: name.to_owned(),
            prefix,
            polling: poller.prefix(prefix).start()?,
            error: None,
        })
    }

    /// What to print if the server fails, has another error, or answers again.
    fn change(&mut self) -> Option<String> {
        let error = self.polling.state().error.as_ref().map(ToString::to_string);
        if error == self.error {
            return None;
        }
        self.error = error;
        Some(
            self.error
                .clone()
                .unwrap_or_else(|| "answers again".to_owned()),
        )
    }

    /// The remark of the server about a follower.
    fn remark(&self, follower: &str) -> Option<String> {
        let state = self.polling.state();
        let reading = state.followers.get(follower.strip_prefix(self.prefix)?)?;
        match &reading.sample {
            Err(error) => Some(error.to_string()),
            Ok(_) => reading.remark.clone(),
        }
    }
}

/// Returns whether all followers were healthy in the last table.
async fn run(flags: &Flags, sources: Sources) -> Result<bool, Box<dyn std::error::Error>> {
    let monitor = LagMonitor::builder()
        .warning(flags.warning)
        .critical(flags.critical)
        .build()?;
    let events = monitor.subscribe();
    let mut primary = monitor
        .poll("primary", sources.primary)
        .interval(flags.interval);
    for expected in &flags.expect {
        primary = primary.expect(expected);
    }
    let mut polled = vec![Polled::start("primary", "", primary)?];
    if let Some(slots) = sources.slots {
        let slots = monitor.poll("primary", slots).interval(flags.interval);
        polled.push(Polled::start("slots", SLOT, slots)?);
    }
    for (name, standby) in sources.standbys {
        let standby = monitor
            .poll(format!("primary-of-{name}"), standby)
            .interval(flags.interval)
            .expect(&name);
        polled.push(Polled::start(&name, "", standby)?);
    }
    let shutdown = Shutdown::of(&Health::new()).install()?;
    let healthy = tokio::select! {
        healthy = print(&monitor, events, &mut polled, flags) => healthy,
        _ = shutdown.announced() => true,
    };
    Ok(healthy || flags.rounds.is_none())
}

/// Prints changes and tables, up to the requested number of tables. Returns whether all followers were
/// healthy in the last one.
async fn print(
    monitor: &LagMonitor,
    mut events: LagSubscription,
    polled: &mut [Polled],
    flags: &Flags,
) -> bool {
    // Errors are ignored, because a reader such as `head` may close the pipe early.
    let mut out = anstream::AutoStream::auto(io::stdout());
    let mut tables = tokio::time::interval(flags.table);
    let mut polls = tokio::time::interval(flags.interval.min(Duration::from_secs(1)));
    tables.tick().await;
    let mut printed = 0;
    loop {
        tokio::select! {
            biased;
            Some(event) = events.next() => {
                if let Some(line) = change(monitor, event) {
                    let _ = writeln!(out, "{line}");
                }
            }
            _ = polls.tick() => {
                for server in &mut *polled {
                    if let Some(words) = server.change() {
                        let _ = writeln!(out, "{}", table::note(monitor.now(), &server.name, &words));
                    }
                }
            }
            _ = tables.tick() => {
                let statuses = monitor.statuses();
                let _ = writeln!(out, "\n{}", table::head());
                for status in &statuses {
                    let remark = polled.iter().find_map(|it| it.remark(&status.follower));
                    let _ = writeln!(out, "{}", table::line(status, remark.as_deref()));
                }
                if statuses.is_empty() {
                    let _ = writeln!(out, "no follower is known yet");
                }
                let _ = writeln!(out);
                printed += 1;
                if flags.rounds == Some(printed) {
                    return !statuses.is_empty() && statuses.iter().all(is_healthy);
                }
            }
        }
    }
}

fn is_healthy(status: &FollowerStatus) -> bool {
    status.is_proven() && status.conditions.is_empty() && status.level == health_lag::Level::Normal
}

fn change(monitor: &LagMonitor, event: LagEvent) -> Option<String> {
    let LagEvent::Transition(it) = event else {
        return None;
    };
    let status = monitor.get(&it.follower).and_then(|it| it.status());
    let words = status.map(|status| status.explain()).unwrap_or_default();
    Some(table::change(it.at, &it.follower, it.from, it.to, &words))
}
