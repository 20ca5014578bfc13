//! What a user observes when rounds crash their member, shut it down, make it unready, or never
//! finish.
//!
//! In each scenario, [`Service::run_for`] also asserts that an overdue round is reported.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::seeds;
use super::service::{Event, Harm, JobSpec, LEASE, MINUTE, REPLICAS, Service};
use super::world::{Faults, SECOND, World};

const HOUR: Duration = Duration::from_secs(3600);
const PERIODS: [Duration; 3] = [Duration::from_secs(30), MINUTE, Duration::from_hours(24)];
const HARMS: &[Harm] = &[
    Harm::Crash,
    Harm::Shutdown,
    Harm::Unready,
    Harm::ErrorAndShutdown,
];
/// The timeouts of the guilty job: one is shorter than that of the good job, and one is longer.
const GUILTY_TIMEOUTS: [Duration; 2] = [Duration::from_secs(240), Duration::from_secs(360)];
/// The time for restarts, elections and the rounds themselves.
const RECOVERY: Duration = Duration::from_secs(600);
/// The longest pause before the tenth loss.
const MAX_PAUSE: Duration = Duration::from_mins(15);
/// How often a job may harm a member in its first hour: at least until it is paused, and at most
/// ten times.
const HARMS_IN_AN_HOUR: RangeInclusive<usize> = 3..=10;
/// Limits the soak, because each run simulates about an hour.
const MAX_SEEDS: usize = 300;

/// A job whose rounds last long enough for a guilty job to interrupt them.
fn good_job(period: Duration) -> JobSpec {
    JobSpec {
        name: "good",
        period,
        timeout: MINUTE * 5,
        length: SECOND * 40,
        harms: &[],
    }
}

/// A job whose rounds last long enough for an unready leader to hand over.
fn guilty_job(period: Duration, timeout: Duration, harms: &'static [Harm]) -> JobSpec {
    JobSpec {
        name: "guilty",
        period,
        timeout,
        length: LEASE * 3,
        harms,
    }
}

/// Whether `job` has succeeded after `time`, or so shortly before that no round was due then.
fn is_up_to_date(service: &Service, job: &JobSpec, time: Instant) -> bool {
    let last_success = service.history(job).successes.pop();
    last_success.is_some_and(|success| success + job.period >= time + job.length)
}

/// Every round of one job harms its member. Any 12 consecutive seeds cover each harm with each
/// period.
async fn harm_for_an_hour(world: Arc<World>, seed: u64) {
    let case = usize::try_from(seed).unwrap();
    let harm = std::slice::from_ref(&HARMS[case / 3 % HARMS.len()]);
    let guilty = guilty_job(PERIODS[case % 3], GUILTY_TIMEOUTS[case % 2], harm);
    let good = good_job(world.choose(&PERIODS));
    let service = Service::start(&world, seed, &[good, guilty], Faults::default);
    assert_contained_for_an_hour(&service, &good).await;
}

/// Asserts that the guilty job is slowed down and reported, and that the `good` job is neither
/// paused nor held up.
async fn assert_contained_for_an_hour(service: &Service, good: &JobSpec) {
    let end = Instant::now() + HOUR;
    while Instant::now() < end {
        let time = Instant::now();
        service.run_for(RECOVERY).await;
        assert!(
            is_up_to_date(service, good, time),
            "the good job is held up; {}",
            service.describe()
        );
    }

    assert!(
        !service.was_paused(good),
        "the good job was paused; {}",
        service.describe()
    );
    let harms = service.events().len();
    assert!(HARMS_IN_AN_HOUR.contains(&harms), "{}", service.describe());
    assert!(!service.is_healthy(), "{}", service.describe());
}

/// A frequent job starts to crash its member in the middle of a term, where its attempts are not
/// stored.
async fn crash_in_the_middle_of_a_term(world: Arc<World>, seed: u64) {
    let guilty = guilty_job(SECOND * 30, world.choose(&GUILTY_TIMEOUTS), &[Harm::Crash]);
    let good = JobSpec {
        length: MINUTE * 2,
        ..good_job(MINUTE)
    };
    let service = Service::start(&world, seed, &[good, guilty], Faults::default);

    service.repair();
    service.run_for(MINUTE * 5).await;
    service.damage();
    assert_contained_for_an_hour(&service, &good).await;
}

/// Everything fails for half an hour, and then nothing does. Returns what happened to the members.
async fn recover(world: Arc<World>, seed: u64) -> Vec<Event> {
    const FAULTS: u32 = 1800;
    let faults_end = world.begin + SECOND * FAULTS;
    let timeout = world.choose(&GUILTY_TIMEOUTS);
    let jobs = [
        good_job(world.choose(&PERIODS)),
        guilty_job(world.choose(&PERIODS), timeout, HARMS),
    ];

    let outages = world.periods(3, 150, 0..FAULTS);
    let service = Service::start(&world, seed, &jobs, || Faults {
        store_lossy: vec![world.begin..faults_end],
        store_cut: [world.periods(2, 150, 0..FAULTS), outages.clone()].concat(),
        ..Faults::default()
    });

    while Instant::now() < faults_end {
        match world.below(8) {
            0 => service.deploy(world.below(REPLICAS)),
            1 => service.step_down(),
            _ => {}
        }
        service.run_for(MINUTE).await;
    }

    service.repair();
    let has_recovered = |job| is_up_to_date(&service, job, faults_end);
    while !(jobs.iter().all(has_recovered) && service.is_healthy()) {
        // The faults are too short to cause a tenth loss.
        assert!(
            faults_end.elapsed() <= MAX_PAUSE + RECOVERY,
            "the jobs have not recovered; {}",
            service.describe()
        );
        service.run_for(MINUTE).await;
    }
    service.events()
}

/// The leader changes before each round can finish, but too rarely to degrade the check by itself.
async fn interrupt_each_round(world: Arc<World>, seed: u64) {
    let job = JobSpec {
        timeout: MINUTE * 10,
        length: MINUTE * 8,
        ..good_job(world.choose(&[SECOND * 30, MINUTE, MINUTE * 5]))
    };
    let service = Service::start(&world, seed, &[job], Faults::default);

    for change in 0..5 {
        service.run_for(MINUTE * 6).await;
        if change == 0 {
            assert!(service.is_healthy(), "{}", service.describe());
        }
        match world.below(2) {
            0 => service.deploy(service.leader().unwrap()),
            _ => service.step_down(),
        }
    }

    service.run_for(LEASE * 2).await;
    assert_eq!(service.history(&job).attempts, 6, "{}", service.describe());
    assert!(!service.is_healthy(), "{}", service.describe());

    service.run_for(job.length).await;
    let successes = service.history(&job).successes;
    assert_eq!(successes.len(), 1, "{}", service.describe());
    assert!(service.is_healthy(), "{}", service.describe());
}

#[test]
fn a_guilty_job_harms_at_most_ten_members_in_an_hour_and_a_good_job_keeps_succeeding() {
    // With seed 34, the member fails after the guilty round has ended, when the good round is next
    // in turn.
    for seed in seeds(12).take(MAX_SEEDS).chain([34]) {
        World::run(seed, |world| harm_for_an_hour(world, seed));
    }
}

#[test]
fn a_frequent_job_that_starts_to_crash_gets_no_other_job_paused() {
    for seed in seeds(2).take(MAX_SEEDS) {
        World::run(seed, |world| crash_in_the_middle_of_a_term(world, seed));
    }
}

#[test]
fn jobs_succeed_within_one_pause_after_the_faults_stop() {
    let seeds = || seeds(5).take(MAX_SEEDS);
    let events = seeds().flat_map(|seed| World::run(seed, |world| recover(world, seed)));
    let events: Vec<_> = events.collect();

    let harms = HARMS.iter().copied().map(Event::Harmed);
    for expected in harms.chain([Event::Deployed, Event::SteppedDown]) {
        let count = events.iter().filter(|event| **event == expected).count();
        assert!(count >= seeds().count() / 2, "{expected:?} is too rare");
    }
}

#[test]
fn a_round_that_handovers_keep_interrupting_is_reported_until_it_succeeds() {
    for seed in seeds(3).take(MAX_SEEDS) {
        World::run(seed, |world| interrupt_each_round(world, seed));
    }
}
