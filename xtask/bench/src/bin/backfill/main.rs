//! `backfill PRIMARY STANDBY LINK PLOT`: fills a table under the usual rule and under the throttle.
//!
//! The standby replicates through a slow link, which this program serves at `LINK`. The writers are
//! paced, so that the results do not depend on the speed of the machine. Prints a line of JSON for
//! each scenario.
#![allow(clippy::print_stdout, reason = "prints its results")]
#![allow(clippy::disallowed_methods, reason = "measures real time")]
#![allow(clippy::cast_precision_loss, reason = "far below 2^52")]

mod link;
mod plot;

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures_util::future::try_join_all;
use health_core::Health;
use health_lag::{FollowerStatus, LagMonitor};
use health_postgres::lag::PostgresPrimary;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tokio_postgres::{Client, NoTls};

const LIMIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// In bytes per second.
const BANDWIDTH: f64 = 2e6;
/// The seconds of a run in which a scenario may halve the bandwidth.
const HALVED: Range<f64> = 8.0..16.0;
const BATCHES: usize = 420;
/// Writes about [`BATCH_BYTES`] of WAL in one transaction.
const BATCH: &str = "INSERT INTO payload SELECT repeat('x', 1000) FROM generate_series(1, 94); \
    INSERT INTO batches DEFAULT VALUES";
const BATCH_BYTES: f64 = 1e5;

struct Scenario {
    name: &'static str,
    writers: u32,
    /// The rate of all writers together ÷ [`BANDWIDTH`].
    speed: f64,
    halves: bool,
    is_plotted: bool,
}

#[rustfmt::skip]
const SCENARIOS: [Scenario; 4] = [
    Scenario { name: "1 writer", writers: 1, speed: 5.0, halves: false, is_plotted: false },
    Scenario { name: "1 writer, capacity halves", writers: 1, speed: 5.0, halves: true, is_plotted: true },
    Scenario { name: "8 writers, capacity halves", writers: 8, speed: 5.0, halves: true, is_plotted: false },
    Scenario { name: "64 writers, up to 50 × faster", writers: 64, speed: 50.0, halves: false, is_plotted: false },
];

#[derive(Clone, Copy, Debug)]
enum Rule {
    /// Write while the lag is below the limit.
    Usual,
    Throttle,
}

/// Time and true lag in seconds, until the standby has all rows.
type Trace = Vec<(f64, f64)>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [primary, standby, link, plot] = arguments.as_slice() else {
        bail!("usage: backfill PRIMARY STANDBY LINK PLOT");
    };
    let (bandwidth, receiver) = watch::channel(BANDWIDTH);
    let servers = Servers {
        primary: format!("postgres://postgres@{primary}"),
        standby: format!("postgres://postgres@{standby}"),
        bandwidth,
    };
    tokio::select! {
        result = link::serve(link.parse()?, primary.parse()?, receiver) => result.context("the link failed"),
        result = timeout(Duration::from_mins(10), compare(&servers, plot)) => result?,
    }
}

async fn compare(servers: &Servers, plot: &str) -> Result<()> {
    let summary = |trace: &Trace| {
        let peak = trace.iter().map(|point| point.1).fold(0.0, f64::max);
        (peak / LIMIT.as_secs_f64(), trace.last().map(|last| last.0))
    };
    for scenario in &SCENARIOS {
        let usual = servers.backfill(scenario, Rule::Usual).await?;
        let throttle = servers.backfill(scenario, Rule::Throttle).await?;
        let line = json!([scenario.name, summary(&usual), summary(&throttle)]);
        println!("{line}");
        if scenario.is_plotted {
            plot::draw(plot, [&usual, &throttle], LIMIT.as_secs_f64(), HALVED)?;
        }
    }
    Ok(())
}

struct Servers {
    primary: String,
    standby: String,
    bandwidth: watch::Sender<f64>,
}

impl Servers {
    /// One run from a cold start: an idle database and a new monitor.
    async fn backfill(&self, scenario: &Scenario, rule: Rule) -> Result<Trace> {
        let standby = self.create_tables().await?;
        let clients = try_join_all((0..scenario.writers).map(|_| connect(&self.primary))).await?;
        let health = Health::new();
        let monitor = LagMonitor::new(&health)?;
        let source = PostgresPrimary::new(connect(&self.primary).await?, 1);
        let poller = monitor.poll("primary", source);
        poller.interval(POLL_INTERVAL).start()?;
        health.start()?;
        let throttle = monitor.throttle(LIMIT);

        let period = f64::from(scenario.writers) * BATCH_BYTES / (scenario.speed * BANDWIDTH);
        let (started, commits) = (Cell::new(0), RefCell::new(Vec::new()));
        let write = async |client: &Client| {
            let mut throttle = throttle.clone();
            let mut ticks = interval(Duration::from_secs_f64(period));
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            while started.replace(started.get() + 1) < BATCHES {
                match rule {
                    Rule::Usual => lag_below_limit(&monitor).await,
                    Rule::Throttle => throttle.ready().await?,
                }
                ticks.tick().await;
                client.batch_execute(BATCH).await?;
                commits.borrow_mut().push(Instant::now());
            }
            anyhow::Ok(())
        };
        let (trace, _) = tokio::try_join!(
            self.observe(scenario, &standby, &commits),
            try_join_all(clients.iter().map(write))
        )?;
        health.stop().await;
        Ok(trace)
    }

    /// Creates empty tables, and returns a client of the standby once it has them.
    async fn create_tables(&self) -> Result<Client> {
        let sql = "DROP TABLE IF EXISTS payload, batches; \
            CREATE TABLE payload (value text) WITH (autovacuum_enabled = off); CREATE TABLE batches ()";
        connect(&self.primary).await?.batch_execute(sql).await?;
        loop {
            sleep(POLL_INTERVAL).await;
            if let Ok(standby) = connect(&self.standby).await
                && matches!(count_batches(&standby).await, Ok(0))
            {
                return Ok(standby);
            }
        }
    }

    /// Sets the bandwidth, and measures the lag without the monitor: the age of the oldest commit
    /// that a query on the standby does not see.
    async fn observe(
        &self,
        scenario: &Scenario,
        standby: &Client,
        commits: &RefCell<Vec<Instant>>,
    ) -> Result<Trace> {
        let (start, mut trace) = (Instant::now(), Trace::new());
        loop {
            let visible = count_batches(standby).await?;
            let lag = commits.borrow().get(visible).map(Instant::elapsed);
            let time = start.elapsed().as_secs_f64();
            trace.push((time, lag.unwrap_or_default().as_secs_f64()));
            if visible == BATCHES {
                return Ok(trace);
            }
            let is_halved = scenario.halves && HALVED.contains(&time);
            let share = if is_halved { 0.5 } else { 1.0 };
            self.bandwidth.send_replace(BANDWIDTH * share);
            sleep(Duration::from_millis(25)).await;
        }
    }
}

async fn lag_below_limit(monitor: &LagMonitor) {
    let is_below = |status: &FollowerStatus| status.lag_duration().is_some_and(|lag| lag < LIMIT);
    while !monitor.statuses().first().is_some_and(is_below) {
        sleep(Duration::from_millis(10)).await;
    }
}

async fn count_batches(client: &Client) -> Result<usize> {
    let sql = "SELECT count(*) FROM batches";
    let count: i64 = client.query_one(sql, &[]).await?.try_get(0)?;
    Ok(count.try_into()?)
}

async fn connect(url: &str) -> Result<Client> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}
