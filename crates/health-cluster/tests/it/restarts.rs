//! Members that can see neither the store nor a peer spread their restarts, in paused time.

use std::time::Duration;

use futures_util::future::join_all;
use health_cluster::Cluster;
use health_core::extension::CriticalFailure;
use health_core::integration::extensions::extension_guards;
use health_core::{Health, Probe, Reporter, ReporterSpec};
use tokio::time::{Instant, sleep, timeout};

use super::faulty_store::{Fault, FaultyStore};
use super::node;

const SECOND: Duration = Duration::from_secs(1);
/// How often a critical policy asks the guards.
const RETRY: Duration = Duration::from_secs(5);

/// A member with the default timings, and a `memory` check that does not count for readiness.
struct Replica {
    health: Health,
    memory: Reporter,
}

impl Replica {
    async fn join(name: &str, store: &FaultyStore) -> Self {
        let health = node(name);
        let spec = ReporterSpec::new("memory").critical().probes(Probe::Health);
        let memory = health.register_reporter(spec).unwrap();
        memory.set_healthy();
        Cluster::join(&health, store.clone()).await.unwrap();
        Self { health, memory }
    }

    async fn may_restart(&self, check: &str) -> bool {
        let guard = extension_guards(&self.health).remove(0);
        let failure = CriticalFailure::new("", check, "");
        guard.permit(&failure).await.is_ok()
    }

    async fn wait_for_turn(&self, check: &str) {
        while !self.may_restart(check).await {
            sleep(RETRY).await;
        }
    }

    /// Asserts that the guard vetoes for this many `seconds`.
    async fn assert_waits(&self, check: &str, seconds: u32) {
        let turn = timeout(SECOND * seconds, self.wait_for_turn(check)).await;
        assert!(turn.is_err(), "restarted within {seconds} s");
    }

    /// Leaks, and stops when the guard permits it. Returns how many whole minutes that took.
    #[allow(clippy::disallowed_methods, reason = "it reads the paused clock")]
    async fn leak(&self) -> u64 {
        self.memory.set_unhealthy("full");
        let begin = Instant::now();
        let turn = timeout(Duration::from_mins(10), self.wait_for_turn("memory"));
        turn.await.unwrap();
        let minutes = begin.elapsed().as_secs() / 60;

        self.health.begin_shutdown();
        self.health.stop().await;
        minutes
    }
}

async fn join_three(store: &FaultyStore) -> [Replica; 3] {
    let replicas = [
        Replica::join("a", store).await,
        Replica::join("b", store).await,
        Replica::join("c", store).await,
    ];
    sleep(SECOND * 10).await;
    replicas
}

/// With a slow store the heartbeats still work, so each member sees the earlier ones leave.
#[tokio::test(start_paused = true)]
async fn leaks_restart_minutes_apart_while_the_store_is_away_or_slow() {
    for fault in [
        Fault::Unavailable,
        Fault::Stalls,
        Fault::RefusesWrites,
        Fault::Slow,
    ] {
        let store = FaultyStore::default();
        let replicas = join_three(&store).await;

        // The wait counts from the first request, not from the start of the outage.
        store.set(fault);
        sleep(Duration::from_mins(6)).await;

        let minutes = join_all(replicas.iter().map(Replica::leak)).await;
        assert_eq!(minutes, [1, 3, 5]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_store_that_loses_heartbeats_does_not_postpone_the_restart() {
    let store = FaultyStore::default();
    let [_a, _b, c] = join_three(&store).await;

    store.set(Fault::Slow);
    let lose_heartbeats = async {
        loop {
            sleep(SECOND * 30).await;
            store.set(Fault::Unavailable);
            sleep(SECOND * 5).await;
            store.set(Fault::Slow);
        }
    };
    tokio::select! {
        minutes = c.leak() => assert_eq!(minutes, 5),
        () = lose_heartbeats => {}
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_begins_again_once_a_slow_store_has_refused_the_turn() {
    let store = FaultyStore::default();
    let [a, _b, c] = join_three(&store).await;
    a.memory.set_unhealthy("full");
    c.memory.set_unhealthy("full");

    store.set(Fault::Slow);
    a.assert_waits("memory", 50).await;

    store.set(Fault::None);
    assert!(c.may_restart("memory").await);
    assert!(!a.may_restart("memory").await);

    store.set(Fault::Unavailable);
    assert_eq!(a.leak().await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_leak_that_has_ended_does_not_shorten_the_wait_of_the_next_one() {
    for fault in [Fault::Slow, Fault::Unavailable] {
        let store = FaultyStore::default();
        let [a, _b, _c] = join_three(&store).await;

        store.set(fault);
        a.memory.set_unhealthy("full");
        a.assert_waits("memory", 50).await;

        a.memory.set_healthy();
        sleep(Duration::from_mins(10)).await;
        assert_eq!(a.leak().await, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_of_readiness_waits_for_the_store_and_does_not_shorten_the_wait_of_a_leak() {
    let store = FaultyStore::default();
    let [a, _b, _c] = join_three(&store).await;
    let spec = ReporterSpec::new("db").critical();
    let db = a.health.register_reporter(spec).unwrap();
    db.set_healthy();

    store.set(Fault::Unavailable);
    db.set_unhealthy("gone");
    a.assert_waits("db", 900).await;
    assert_eq!(a.leak().await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_sole_member_does_not_wait_even_if_it_has_never_seen_the_store() {
    for first in [Fault::None, Fault::Unavailable] {
        let store = FaultyStore::default();
        store.set(first);
        let a = Replica::join("a", &store).await;
        sleep(SECOND * 10).await;

        store.set(Fault::Unavailable);
        a.memory.set_unhealthy("full");
        assert!(a.may_restart("memory").await);
    }
}
