//! Counts the requests that two replicas behind HAProxy lose to faults of PostgreSQL, with the
//! README's check and with a hand-written endpoint.
//!
//! The contenders of a trial share one server, and so meet the same fault. Three trials run at the
//! same time, and their faults begin at different times between two checks.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::thread::{ScopedJoinHandle, scope, sleep};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use rustix::process::Signal;

use crate::budgets::{
    Figure, LOST_AFTER_RETURN, LOST_TO_LOCK, LOST_TO_LONG_OUTAGE, LOST_TO_REFUSED_LINK,
    LOST_TO_SHORT_OUTAGE, LOST_TO_SILENT_LINK,
};
use crate::clock::{now, wait_for};
use crate::cluster::Databases;
use crate::haproxy::{self, Config};
use crate::server::{Server, free_address};
use crate::table::Table;
use crate::{build, client, postgres};

const CONTENDERS: [(&str, Config); 3] = [
    ("toolkit", Config::Documented),
    ("hand-written", Config::Usual),
    ("hand-written", Config::Documented),
];
const TRIALS: u32 = 3;
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval of the check, and of HAProxy's usual probes.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const WARM_UP: Duration = Duration::from_secs(4);
/// How long the requests continue after a fault.
const RECOVERY: Duration = Duration::from_secs(12);

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    DeadPrimary,
    RefusedLink,
    SilentLink,
    /// Fills the pools. Only the requests that need no pool are counted.
    Lock,
}

/// The requests that one contender has lost in one trial.
#[derive(Clone, Copy)]
struct Losses {
    total: u32,
    after_fault: u32,
}

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = &build::program_with("database_service", "database")?;
    let total = |losses: Losses| losses.total;

    let long = trials(program, Fault::DeadPrimary, [30.0; 3])?;
    add_row(table, LOST_TO_LONG_OUTAGE, &long, total);
    add_row(table, LOST_AFTER_RETURN, &long, |losses| losses.after_fault);
    for (figure, fault, seconds) in [
        (LOST_TO_SHORT_OUTAGE, Fault::DeadPrimary, [7.0, 9.5, 12.0]),
        (LOST_TO_REFUSED_LINK, Fault::RefusedLink, [30.0; 3]),
        (LOST_TO_SILENT_LINK, Fault::SilentLink, [30.0; 3]),
        (LOST_TO_LOCK, Fault::Lock, [15.0; 3]),
    ] {
        add_row(table, figure, &trials(program, fault, seconds)?, total);
    }
    Ok(())
}

/// Adds the mean of the trials for each contender.
fn add_row(table: &Table, figure: Figure, trials: &[Vec<Losses>], count: fn(Losses) -> u32) {
    let mean = |contender: usize| {
        let losses = trials.iter().filter_map(|trial| trial.get(contender));
        f64::from(losses.copied().map(count).sum::<u32>()) / f64::from(TRIALS)
    };
    let details = format!(
        "hand-written: {:.0} behind the usual checks, {:.0} behind our file",
        mean(1),
        mean(2)
    );
    table.add(figure, mean(0), &details);
}

fn trials(
    program: &Path,
    fault: Fault,
    seconds: [f64; TRIALS as usize],
) -> Result<Vec<Vec<Losses>>> {
    scope(|threads| {
        let trials = (0..TRIALS).zip(seconds).map(|(index, seconds)| {
            let delay = WARM_UP + CHECK_INTERVAL * index / TRIALS;
            threads.spawn(move || trial(program, fault, delay, Duration::from_secs_f64(seconds)))
        });
        join_all(trials.collect())?.into_iter().collect()
    })
}

/// Begins `fault` after `delay`, and returns the losses of each contender.
fn trial(program: &Path, fault: Fault, delay: Duration, length: Duration) -> Result<Vec<Losses>> {
    let mut database = Databases::start()?;
    database.query("CREATE TABLE orders (id int)")?;
    let primary = database.server.address;
    let mut link = haproxy::link(free_address()?, primary)?;
    let upstreams = [link.address, primary];
    let start = |&(kind, config)| Replicas::start(program, kind, config, upstreams);
    let contenders = CONTENDERS.iter().map(start).collect::<Result<Vec<_>>>()?;
    sleep(delay);

    let until = now() + length + RECOVERY;
    scope(|threads| {
        let clients = contenders.iter().map(|replicas| {
            let address = replicas.balancer.address;
            if fault == Fault::Lock {
                threads.spawn(move || send_requests(address, "/orders", until));
                threads.spawn(move || send_requests(address, "/cached", until))
            } else {
                threads.spawn(move || send_requests(address, "/orders", until))
            }
        });
        let clients = clients.collect();

        inject(fault, length, &mut database, &mut link)?;
        let end = now();

        let losses = join_all(clients)?.into_iter().map(|lost| {
            let lost = lost?;
            Ok(Losses {
                total: lost.len().try_into()?,
                after_fault: lost.iter().filter(|sent| **sent > end).count().try_into()?,
            })
        });
        losses.collect()
    })
}

/// Causes `fault`, and returns once it has ended.
fn inject(
    fault: Fault,
    length: Duration,
    database: &mut Databases,
    link: &mut Server,
) -> Result<()> {
    match fault {
        Fault::DeadPrimary => {
            database.server.end(Signal::QUIT)?;
            sleep(length);
            database.restart()?;
        }
        Fault::RefusedLink => {
            link.end(Signal::KILL)?;
            sleep(length);
            *link = haproxy::link(link.address, database.server.address)?;
        }
        Fault::SilentLink => {
            link.signal(Signal::STOP)?;
            sleep(length);
            link.signal(Signal::CONT)?;
        }
        Fault::Lock => {
            let seconds = length.as_secs_f64();
            database.query(&format!("LOCK orders; SELECT pg_sleep({seconds})"))?;
        }
    }
    Ok(())
}

/// Sends requests whether or not earlier ones have ended. Returns when the lost ones were sent.
fn send_requests(address: SocketAddr, path: &str, until: Instant) -> Result<Vec<Instant>> {
    scope(|threads| {
        let mut requests = Vec::new();
        let mut due = now();
        while due < until {
            sleep(due.saturating_duration_since(now()));
            requests.push(threads.spawn(move || (!succeeds(address, path)).then_some(due)));
            due += REQUEST_INTERVAL;
        }
        Ok(join_all(requests)?.into_iter().flatten().collect())
    })
}

fn succeeds(address: SocketAddr, path: &str) -> bool {
    let connection = client::Connection::open_with_timeout(address, REQUEST_TIMEOUT);
    let response = connection.and_then(|mut connection| connection.get(path));
    response.is_ok_and(|response| response.status == 200)
}

fn join_all<T>(threads: Vec<ScopedJoinHandle<'_, T>>) -> Result<Vec<T>> {
    let results = threads.into_iter().map(ScopedJoinHandle::join);
    let results = results.map(|result| result.map_err(|_| anyhow!("a thread panicked")));
    results.collect()
}

/// Two replicas and their load balancer.
struct Replicas {
    balancer: Server,
    _nodes: [Server; 2],
}

impl Replicas {
    /// Starts replicas that reach the database at these addresses, and waits until both are ready.
    fn start(
        program: &Path,
        kind: &str,
        config: Config,
        upstreams: [SocketAddr; 2],
    ) -> Result<Self> {
        let start = |upstream| -> Result<Server> {
            let url = postgres::url(upstream);
            let node = Server::start(Command::new(program).args([kind, &url]))?;
            wait_for("a replica", || {
                succeeds(node.address, "/ready").then_some(())
            })?;
            Ok(node)
        };
        let nodes = [start(upstreams[0])?, start(upstreams[1])?];
        Ok(Self {
            balancer: haproxy::balance(config, [nodes[0].address, nodes[1].address])?,
            _nodes: nodes,
        })
    }
}
