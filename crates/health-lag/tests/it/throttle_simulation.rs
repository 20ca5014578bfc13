//! Simulates writers and a slow replica in paused time, with the default options of poller and
//! throttle.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use health_lag::{Expected, FollowerReading, LagSource, Readings, Sample, SourceError};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::started;

const LIMIT: Duration = Duration::from_secs(2);
const STEP: u64 = 10;
const END: u64 = 60_000;

/// Times are in milliseconds. The replica applies 10 positions in each, and 5 during the middle
/// third of the run.
#[derive(Clone, Copy)]
struct Scenario {
    /// Independent throttles, as in separate processes, and the writers of each.
    throttles: u32,
    writers: u32,
    /// The positions of a batch, by the time.
    batch: fn(u64) -> u64,
    /// How long a writer needs for a batch, which reaches the log at its end.
    batch_time: u64,
    /// Positions per millisecond that are written without the throttle.
    background: u64,
    /// How long an entry needs to reach the replica, and a response to reach the monitor.
    latency: u64,
    /// Whether the replica reports its position, by the time.
    reports: fn(u64, &Database) -> bool,
}

/// One writer that is five times faster than the replica.
const BASE: Scenario = Scenario {
    throttles: 1,
    writers: 1,
    batch: |_| 500,
    batch_time: 10,
    background: 0,
    latency: 0,
    reports: |_, _| true,
};

#[derive(Default)]
struct Database {
    written: u64,
    applied: u64,
    reported: u64,
    /// The time and the end of each entry that is not applied.
    backlog: VecDeque<(Instant, u64)>,
}

impl Database {
    fn write(&mut self, positions: u64) {
        self.written += positions;
        self.backlog.push_back((Instant::now(), self.written));
    }

    /// Returns the true lag.
    fn apply(&mut self, positions: u64, latency: Duration) -> Duration {
        let reach = self.applied + positions;
        while let Some(&(at, end)) = self.backlog.front() {
            if at.elapsed() >= latency {
                self.applied = end.min(reach);
            }
            if self.applied < end {
                return at.elapsed();
            }
            self.backlog.pop_front();
        }
        Duration::ZERO
    }

    /// A PostgreSQL standby reports when it receives an entry, and when it has applied all.
    fn postgres_reports(&self) -> bool {
        let newest = self.backlog.back();
        newest.is_none_or(|(at, _)| at.elapsed() <= Duration::from_millis(STEP))
    }
}

struct Source(Arc<Mutex<Database>>, Duration);

#[async_trait]
impl LagSource for Source {
    fn expected(&self) -> Expected {
        Expected::AtLeast(1)
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let read = |database: &Database| Sample::new(database.written, database.reported);
        let sample = read(&self.0.lock().unwrap());
        sleep(self.1).await;
        Ok(Readings::new().follower(FollowerReading::new("replica", Ok(sample))))
    }
}

/// Returns the peak of the true lag ÷ the limit, and the percentage of the replica's capacity that
/// was used.
async fn simulate(scenario: Scenario) -> (f64, u64) {
    let (_health, monitor) = started();
    let database = Arc::new(Mutex::new(Database::default()));
    let latency = Duration::from_millis(scenario.latency);
    let source = Source(Arc::clone(&database), latency);
    monitor.poll("primary", source).start().unwrap();

    let (start, mut writers) = (Instant::now(), JoinSet::new());
    for throttle in (0..scenario.throttles).map(|_| monitor.throttle(LIMIT)) {
        for _ in 0..scenario.writers {
            let (mut throttle, database) = (throttle.clone(), Arc::clone(&database));
            writers.spawn(async move {
                while throttle.ready().await.is_ok() {
                    sleep(Duration::from_millis(scenario.batch_time)).await;
                    let time = start.elapsed().as_millis().try_into().unwrap();
                    database.lock().unwrap().write((scenario.batch)(time));
                }
            });
        }
    }

    let (mut peak, mut capacity) = (Duration::ZERO, 0);
    for time in (0..END / STEP).map(|step| step * STEP) {
        sleep(Duration::from_millis(STEP)).await;
        let mut database = database.lock().unwrap();
        if scenario.background > 0 {
            database.write(scenario.background * STEP);
        }
        let rate = if 3 * time / END == 1 { 5 } else { 10 };
        capacity += rate * STEP;
        peak = peak.max(database.apply(rate * STEP, latency));
        if (scenario.reports)(time, &database) {
            database.reported = database.applied;
        }
    }
    assert!(writers.try_join_next().is_none(), "a writer failed");
    let applied = database.lock().unwrap().applied;
    (peak.div_duration_f64(LIMIT), 100 * applied / capacity)
}

#[tokio::test(start_paused = true)]
async fn the_lag_stays_near_the_limit_and_the_replica_stays_busy() {
    #[rustfmt::skip]
    let cases = [
        ("5 × faster", 90, BASE),
        ("other traffic", 90, Scenario { background: 2, ..BASE }),
        ("50 × faster", 90, Scenario { batch_time: 1, ..BASE }),
        ("10,000 × faster, 200 writers", 90, Scenario { writers: 200, batch_time: 1, ..BASE }),
        ("8 processes", 90, Scenario { throttles: 8, writers: 4, ..BASE }),
        ("tiny batches", 90, Scenario { writers: 16, batch: |_| 20, batch_time: 1, ..BASE }),
        ("large batches", 85, Scenario { writers: 8, batch: |_| 5_000, ..BASE }),
        ("huge batches", 85, Scenario { writers: 8, batch: |_| 10_000, ..BASE }),
        ("uneven batches", 90, Scenario { batch: |time| 100 + time * time % 797, ..BASE }),
        ("batches grow", 90, Scenario { batch: |time| if time < 3_000 { 10 } else { 500 }, ..BASE }),
        ("slow batches", 85, Scenario { writers: 200, batch_time: 400, ..BASE }),
        ("very slow batches", 60, Scenario { writers: 64, batch_time: 1_500, ..BASE }),
        ("a distant replica", 90, Scenario { writers: 16, latency: 100, ..BASE }),
        ("slow apply", 85, Scenario { reports: |_, db| db.postgres_reports(), ..BASE }),
        ("slow apply, 64 writers", 85, Scenario { writers: 64, reports: |_, db| db.postgres_reports(), ..BASE }),
        ("a report per second", 70, Scenario { reports: |time, _| time % 1_000 == 0, ..BASE }),
        ("that, and other traffic", 70, Scenario { background: 2, reports: |time, _| time % 1_000 == 0, ..BASE }),
    ];
    let mut failed = Vec::new();
    for (case, least_used, scenario) in cases {
        let (peak, used) = simulate(scenario).await;
        println!("{case}: peak {peak:.2} × the limit, {used} % used");
        if peak > 1.5 || used < least_used {
            failed.push(case);
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}
