//! A job with a time of day runs once a day at that time.

#[cfg(feature = "jiff")]
mod local;

use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use health_cluster::{Cluster, Job, JobBuilder, JobError, MemoryStore};
use health_core::Health;
use tokio::time::{Instant, sleep, sleep_until};

use super::{crash, field, node, table};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_hours(24);

/// Members with a nightly job. Hours count from the start of the test.
struct Fleet {
    store: MemoryStore,
    begin: Instant,
    /// The time of day at `begin`.
    time_of_day: Duration,
    /// The member, the hour and the minute of each attempt, such as `a@2:00`.
    starts: Arc<Mutex<Vec<String>>>,
    /// How many further attempts fail.
    failures: Arc<Mutex<u32>>,
}

impl Fleet {
    #[allow(clippy::disallowed_methods, reason = "the job follows the wall clock")]
    fn new() -> Self {
        let unix_time = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        Self {
            store: MemoryStore::new(),
            begin: Instant::now(),
            time_of_day: Duration::from_secs(unix_time.as_secs() % DAY.as_secs()),
            starts: Arc::default(),
            failures: Arc::default(),
        }
    }

    /// Adds a member whose job is due at `hour` of each day, or else a day after its last round.
    async fn join(&self, name: &'static str, hour: Option<u32>) -> Health {
        self.join_with(name, |job| match hour {
            Some(hour) => {
                let offset = (self.time_of_day + HOUR * hour).as_secs() % DAY.as_secs();
                job.at(Duration::from_secs(offset))
            }
            None => job,
        })
        .await
    }

    /// Adds a member whose daily job gets its time from `at`.
    async fn join_with(&self, name: &'static str, at: impl Fn(JobBuilder) -> JobBuilder) -> Health {
        let health = node(name);
        // Long timings make days cheap.
        let builder = Cluster::builder(&health).lease(MINUTE * 20);
        let cluster = builder.interval(MINUTE * 10).join(self.store.clone());
        let cluster = cluster.await.unwrap();

        let begin = self.begin;
        let starts = self.starts.clone();
        let failures = self.failures.clone();
        let job = Job::every("invoices", DAY, move |_| {
            // The wall clock keeps running while the test does.
            let minutes = (begin.elapsed() + MINUTE / 2).as_secs() / 60;
            let start = format!("{name}@{}:{:02}", minutes / 60, minutes % 60);
            starts.lock().unwrap().push(start);

            let mut failures = failures.lock().unwrap();
            let fails = *failures > 0;
            *failures -= u32::from(fails);
            async move { if fails { Err("locked".into()) } else { Ok(()) } }
        });

        cluster.spawn_job(at(job).timeout(HOUR)).unwrap();
        sleep(Duration::from_secs(1)).await;
        health
    }

    async fn at_hour(&self, hour: u32) {
        sleep_until(self.begin + HOUR * hour).await;
    }

    fn starts(&self) -> String {
        self.starts.lock().unwrap().join(" ")
    }
}

#[tokio::test(start_paused = true)]
async fn a_nightly_job_runs_once_a_day_across_deployments_and_crashes() {
    let fleet = Fleet::new();
    let a = fleet.join("a", Some(2)).await;
    fleet.at_hour(1).await;
    let job = table(&a, "Jobs").remove(0);
    let never = health_core::extension::Field::Text("never".into());
    assert_eq!(field(&job, "last success"), Some(&never));
    assert!(field(&job, "next attempt").is_some());

    fleet.at_hour(3).await;
    let b = fleet.join("b", Some(2)).await;
    a.stop().await;
    fleet.at_hour(27).await;
    let _c = fleet.join("c", Some(2)).await;
    crash(&b).await;

    fleet.at_hour(60).await;
    assert_eq!(fleet.starts(), "a@2:00 b@26:00 c@50:00");
}

#[tokio::test(start_paused = true)]
async fn a_missed_time_is_made_up_for_once_even_if_it_was_the_first() {
    let fleet = Fleet::new();
    let a = fleet.join("a", Some(2)).await;
    fleet.at_hour(1).await;
    a.stop().await;

    fleet.at_hour(60).await;
    let _b = fleet.join("b", Some(2)).await;
    fleet.at_hour(80).await;
    assert_eq!(fleet.starts(), "b@60:00 b@74:00");
}

#[tokio::test(start_paused = true)]
async fn a_failed_round_is_repeated_without_shifting_the_next_one() {
    let fleet = Fleet::new();
    *fleet.failures.lock().unwrap() = 2;
    let _a = fleet.join("a", Some(2)).await;
    fleet.at_hour(30).await;
    assert_eq!(fleet.starts(), "a@2:00 a@2:01 a@2:05 a@26:00");
}

#[tokio::test(start_paused = true)]
async fn a_new_or_changed_time_adds_no_round() {
    let fleet = Fleet::new();
    let a = fleet.join("a", None).await;
    fleet.at_hour(10).await;
    a.stop().await;

    let b = fleet.join("b", Some(2)).await;
    fleet.at_hour(27).await;
    b.stop().await;

    let _c = fleet.join("c", Some(4)).await;
    fleet.at_hour(60).await;
    assert_eq!(fleet.starts(), "a@0:00 b@26:00 c@52:00");
}

#[tokio::test(start_paused = true)]
async fn a_time_needs_a_period_that_contains_it() {
    let (_health, cluster) = super::join("a", &MemoryStore::new()).await;
    for job in [
        Job::every("report", DAY, |_| async {}).at(DAY),
        Job::endless("report", |_, _| async {}).at(Duration::ZERO),
    ] {
        let error = cluster.spawn_job(job.timeout(HOUR)).unwrap_err();
        assert_eq!(error, JobError::InvalidOffset("report".to_owned()));
    }
}
