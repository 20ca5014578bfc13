//! A panic of the log or the store does no lasting harm, and one of our own tasks is visible.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use health_cluster::{Cluster, Job, Store, keys};
use health_core::{CheckStatus, Health, Probe};
use health_testkit::log::Log;
use tokio::time::sleep;

use crate::faulty_store::{Fault, FaultyStore};
use crate::{assert_degraded, assert_healthy, node};

const MINUTE: Duration = Duration::from_secs(60);

/// A member with a job that runs once a minute.
struct Member {
    health: Health,
    cluster: Cluster,
    rounds: Arc<AtomicU32>,
}

impl Member {
    async fn join(name: &str, store: impl Store) -> Self {
        let health = node(name);
        let cluster = Cluster::join(&health, store).await.unwrap();

        let rounds = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&rounds);
        let job = Job::every("mail", MINUTE, move |_| {
            counter.fetch_add(1, Ordering::Relaxed);
            async { Ok(()) }
        });
        cluster.spawn_job(job.timeout(MINUTE)).unwrap();

        sleep(MINUTE / 4).await;
        Self {
            health,
            cluster,
            rounds,
        }
    }

    /// Lets the cluster settle, and asserts that this member then runs every round.
    async fn assert_runs_the_job(&self) {
        sleep(MINUTE * 3).await;
        self.rounds.store(0, Ordering::Relaxed);

        sleep(MINUTE * 3).await;
        assert_eq!(self.rounds.load(Ordering::Relaxed), 3);
        assert_healthy(&self.health);
    }
}

/// Asserts that the only member runs its job again after `fault`, during which its log was broken.
async fn assert_recovers_from_a_broken_log(fault: Fault) {
    let log = Log::default();
    let _capture = log.capture();
    let store = FaultyStore::default();
    let member = Member::join("a", store.clone()).await;
    // The next round is due before the lease expires.
    sleep(Duration::from_secs(40)).await;

    store.set(fault);
    log.broken_during(sleep(MINUTE)).await;

    store.set(Fault::None);
    member.assert_runs_the_job().await;
}

#[tokio::test(start_paused = true)]
async fn a_job_outlives_the_line_about_its_success() {
    assert_recovers_from_a_broken_log(Fault::None).await;
}

#[tokio::test(start_paused = true)]
async fn the_election_outlives_the_line_about_a_lost_lease() {
    assert_recovers_from_a_broken_log(Fault::Unavailable).await;
}

#[tokio::test(start_paused = true)]
async fn the_election_outlives_a_line_of_the_store() {
    assert_recovers_from_a_broken_log(Fault::Logs("")).await;
}

#[tokio::test(start_paused = true)]
async fn a_job_outlives_a_line_of_the_store() {
    assert_recovers_from_a_broken_log(Fault::Logs(keys::JOBS)).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_outlives_the_line_of_a_cancelled_call() {
    assert_recovers_from_a_broken_log(Fault::LogsWhenDropped).await;
}

#[tokio::test(start_paused = true)]
async fn a_panic_of_the_store_is_an_outage_and_only_the_log_has_its_message() {
    let log = Log::default();
    let _capture = log.capture();
    let store = FaultyStore::default();
    let member = Member::join("a", store.clone()).await;

    store.set(Fault::Panics);
    sleep(MINUTE).await;
    assert!(!member.cluster.is_leader());
    assert!(member.health.verdict(Probe::Ready).passing);

    let check = member.health.check_state("cluster").unwrap();
    assert_eq!(check.status(), CheckStatus::Unhealthy);
    assert_eq!(
        check.message(),
        "the store is unavailable: the call panicked"
    );
    let state = serde_json::to_string(&member.cluster.state()).unwrap();
    assert!(!state.contains("a bug"), "{state}");
    assert!(log.text().contains("the call panicked: a bug"));

    store.set(Fault::None);
    member.assert_runs_the_job().await;
}

#[tokio::test(start_paused = true)]
async fn a_panic_of_the_election_fails_the_check_and_another_member_takes_over() {
    let store = FaultyStore::default();
    let first = Member::join("a", store.clone()).await;
    let second = Member::join("b", store.records.clone()).await;

    store.set(Fault::CrashesWriter(keys::LEADER));
    second.assert_runs_the_job().await;

    assert!(!first.cluster.is_leader());
    let check = first.health.check_state("cluster").unwrap();
    assert_eq!(check.status(), CheckStatus::Panicked);
    assert!(first.health.verdict(Probe::Ready).passing);
}

#[tokio::test(start_paused = true)]
async fn a_job_whose_runner_panics_is_handed_over() {
    let store = FaultyStore::default();
    let first = Member::join("a", store.clone()).await;
    let second = Member::join("b", store.records.clone()).await;
    assert!(first.cluster.is_leader());

    store.set(Fault::CrashesWriter(keys::JOBS));
    second.assert_runs_the_job().await;
}

#[tokio::test(start_paused = true)]
async fn a_job_whose_runners_all_panic_is_missing_and_the_handovers_end() {
    let store = FaultyStore::default();
    let mut members = Vec::new();
    for name in ["a", "b", "c"] {
        members.push(Member::join(name, store.clone()).await);
    }
    let epoch = || members.iter().find_map(|it| it.cluster.epoch()).unwrap();

    store.set(Fault::CrashesWriter(keys::JOBS));
    sleep(MINUTE * 3).await;
    let settled = epoch();

    sleep(MINUTE * 3).await;
    assert_eq!(epoch(), settled);
    for Member { health, .. } in &members {
        assert_degraded(health, "`mail` is not running, because no member has it");
        assert!(health.verdict(Probe::Ready).passing);
        assert!(health.verdict(Probe::Live).passing);
    }
}

#[tokio::test(start_paused = true)]
async fn leaving_and_stopping_are_not_mistaken_for_a_panic() {
    let log = Log::default();
    let _capture = log.capture();
    let store = FaultyStore::default();
    let first = Member::join("a", store.clone()).await;
    let second = Member::join("b", store.clone()).await;
    let third = Member::join("c", store).await;

    first.cluster.leave().await;
    second.health.stop().await;

    third.assert_runs_the_job().await;
    assert_eq!(log.lines_with("not running"), [""; 0]);
}
