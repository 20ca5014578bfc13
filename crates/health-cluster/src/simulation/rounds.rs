//! A periodic job through handovers, suspended leaders and a store that loses calls.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until};

use super::seeds;
use super::world::{Faults, SECOND, World, process};
use crate::clock::millis;
use crate::{Job, Round};

const LEASE: Duration = Duration::from_secs(4);
const PERIOD: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(15);
/// The faults are too short to cause a longer pause than this.
const MAX_PAUSE: Duration = Duration::from_mins(8);
/// The faults end after this many seconds.
const FAULTS: u32 = 200;
const KEY: &str = "job/import";

/// When each round was called.
type Calls = Arc<Mutex<Vec<Instant>>>;

/// Works for up to 20 s, which may exceed the timeout, and then succeeds or fails.
async fn work(world: Arc<World>, round: Round) -> Result<(), health_core::BoxError> {
    for _ in 0..world.below(20) {
        sleep(SECOND).await;
        round.proceed()?;
    }
    match world.below(4) {
        0 => Err("no such table".into()),
        _ => Ok(()),
    }
}

fn start_member(world: &Arc<World>, name: u64, calls: &Calls) {
    let periods = || world.periods(6, 10, 0..FAULTS);
    let faults = Faults {
        store_lossy: vec![world.begin..world.begin + SECOND * FAULTS],
        store_cut: periods(),
        ..Faults::default()
    };
    let (cluster, driver) = world.join(name, LEASE, faults);
    let suspensions = periods();
    let step_downs = periods();

    let job = Job::every("import", PERIOD, {
        let world = world.clone();
        let calls = calls.clone();
        let suspensions = suspensions.clone();
        move |round| {
            let record = records(&world).pop().unwrap();
            assert!(
                record["epoch"] == round.epoch() && record["ended_ms"].is_null(),
                "no start in {record}"
            );
            calls.lock().unwrap().push(Instant::now());
            process(suspensions.clone(), work(world.clone(), round))
        }
    });
    let supervisor = cluster.add_job(job.timeout(TIMEOUT)).unwrap();

    let operate = async move {
        for step_down in step_downs {
            sleep_until(step_down.start).await;
            cluster.step_down();
        }
        std::future::pending::<()>().await;
    };
    tokio::spawn(process(suspensions, async {
        tokio::join!(driver.run(), supervisor, operate);
    }));
}

fn records(world: &World) -> Vec<Value> {
    let writes = world.writes(KEY).into_iter();
    writes
        .map(|value| serde_json::from_slice(&value).unwrap())
        .collect()
}

/// When the next round is due, in milliseconds; `None` unless the latest attempt has succeeded.
fn due_after_success_ms(record: &Value) -> Option<u64> {
    let started_ms = record["started_ms"].as_u64()?;
    let has_succeeded = record["succeeded_ms"].as_u64()? == record["ended_ms"].as_u64()?;
    has_succeeded.then(|| started_ms + millis(PERIOD))
}

/// Returns how many attempts followed an attempt without a result.
async fn run(world: Arc<World>, seed: u64) -> usize {
    let calls = Calls::default();
    for name in 0..2 + world.below(2) {
        start_member(&world, name, &calls);
    }
    let calm = SECOND * FAULTS + LEASE * 6;
    // Long enough for a pending round and for one more after it.
    sleep(calm + (PERIOD + TIMEOUT) * 2).await;

    let records = records(&world);
    let mut repeated = 0;
    for (before, record) in records.iter().zip(&records[1..]) {
        let context = format!("seed {seed}: {before} {record}");
        assert!(
            before["epoch"].as_u64() <= record["epoch"].as_u64(),
            "{context}"
        );

        if record["started_ms"] == before["started_ms"] {
            continue;
        }
        repeated += usize::from(before["ended_ms"].is_null());
        assert_eq!(record["failure"], before["failure"], "{context}");
        if let Some(due_ms) = due_after_success_ms(before) {
            let started_ms = record["started_ms"].as_u64().unwrap();
            assert!(started_ms >= due_ms, "early; {context}");
            assert!(
                started_ms <= due_ms.max(millis(calm)) + 1,
                "late; {context}"
            );
        }
    }

    // Lost attempts may have paused the job.
    let deadline = world.begin + calm + MAX_PAUSE;
    while !was_called_within(&calls, PERIOD + TIMEOUT) {
        assert!(Instant::now() <= deadline, "seed {seed}: the job stopped");
        sleep(SECOND).await;
    }
    repeated
}

fn was_called_within(calls: &Calls, window: Duration) -> bool {
    calls.lock().unwrap().last().unwrap().elapsed() <= window
}

#[test]
fn a_round_is_stored_before_it_runs_and_is_neither_early_nor_lost() {
    // A run is 20 times as long as that of an election.
    let seeds = || seeds(10).take(500);
    let repeated = seeds().map(|seed| World::run(seed, |world| run(world, seed)));
    assert!(
        repeated.sum::<usize>() >= seeds().count() / 2,
        "hardly any round is interrupted"
    );
}
