//! Budget, critical policy and restart guard together, in paused time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use health_cluster::{Budget, Cluster, MemoryStore, Record, Records, Store, StoreError, Version};
use health_core::{CheckExt, Health, Probe, Probes, check_fn_with_state};
use health_shutdown::{CriticalPolicy, Shutdown};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Longer than the default, because each interval of an outage costs real TLS handshakes.
const INTERVAL: Duration = Duration::from_secs(10);
const RESTART_AFTER: Duration = Duration::from_mins(2);
/// Paused time jumps to the next timer while a socket waits. Short steps keep queries of peers from
/// timing out.
const STEP: Duration = Duration::from_millis(100);

#[derive(Default)]
struct FaultyStore {
    records: MemoryStore,
    is_down: AtomicBool,
    is_slow: AtomicBool,
}

impl FaultyStore {
    async fn connect(&self) -> Result<&MemoryStore, StoreError> {
        if self.is_slow.load(Relaxed) {
            sleep(Duration::from_millis(1500)).await;
        }
        if self.is_down.load(Relaxed) {
            return Err(StoreError::Unavailable("connection refused".into()));
        }
        Ok(&self.records)
    }
}

#[async_trait]
impl Store for FaultyStore {
    async fn get(&self, key: &str) -> Result<Option<Record>, StoreError> {
        self.connect().await?.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Records, StoreError> {
        self.connect().await?.list(prefix).await
    }

    async fn put(
        &self,
        key: &str,
        expected: Option<&Version>,
        value: &[u8],
    ) -> Result<Version, StoreError> {
        self.connect().await?.put(key, expected, value).await
    }

    async fn delete(&self, key: &str, expected: &Version) -> Result<(), StoreError> {
        self.connect().await?.delete(key, expected).await
    }
}

struct Replica {
    health: Health,
    shutdown: Shutdown,
    passes: Arc<AtomicBool>,
    has_restarted: bool,
    main: JoinSet<()>,
}

/// Replicas with a critical `db` check, and a supervisor that restarts them.
#[derive(Default)]
struct Service {
    store: Arc<FaultyStore>,
    budget: Option<f64>,
    probes: Probes,
    /// Whether the replicas have no listener for their peers.
    is_isolated: bool,
    replicas: Vec<Replica>,
}

impl Service {
    async fn start(budget: Option<f64>) -> Self {
        let mut service = Self {
            budget,
            ..Self::default()
        };
        service.deploy(["a", "b", "c"]).await;
        service
    }

    /// Starts replicas that see each other only through the store.
    async fn start_isolated(probes: impl Into<Probes>) -> Self {
        let mut service = Self {
            probes: probes.into(),
            is_isolated: true,
            ..Self::default()
        };
        service.deploy(["a", "b", "c"]).await;
        service
    }

    /// Starts new replicas, and then stops the old ones.
    async fn deploy(&mut self, names: [&str; 3]) {
        let old = std::mem::take(&mut self.replicas);
        for name in names {
            let replica = self.start_replica(name, Arc::new(true.into())).await;
            self.replicas.push(replica);
        }
        for replica in &old {
            replica.shutdown.request("deployment");
        }
        self.run(1).await;
    }

    async fn start_replica(&self, name: &str, passes: Arc<AtomicBool>) -> Replica {
        let health = Health::builder().node_id(name).build();
        let mut cluster = Cluster::builder(&health);
        if !self.is_isolated {
            cluster = cluster
                .listen_for_peers("127.0.0.1:0")
                .interval(INTERVAL)
                .lease(INTERVAL * 3);
        }
        cluster.join(self.store.clone()).await.unwrap();
        let check = check_fn_with_state("db", passes.clone(), |passes| async move {
            passes.load(Relaxed)
        });
        let mut check = check.interval(INTERVAL).critical().probes(self.probes);
        if let Some(share) = self.budget {
            check = check.readiness_budget(Budget::new(share));
        }
        health.register(check).unwrap();
        health.start().unwrap();
        let shutdown = Shutdown::builder(&health)
            .print_report(false)
            .on_critical_failure(CriticalPolicy::after(RESTART_AFTER))
            .install()
            .unwrap();
        let (mut main, running) = (JoinSet::new(), shutdown.clone());
        main.spawn(async move { drop(running.run().await) });
        Replica {
            health,
            shutdown,
            passes,
            has_restarted: false,
            main,
        }
    }

    /// Lets time pass, and returns which replicas were ready throughout.
    async fn run(&mut self, minutes: u64) -> [bool; 3] {
        let mut were_ready = [true; 3];
        for _ in 0..Duration::from_mins(minutes).as_millis() / STEP.as_millis() {
            sleep(STEP).await;
            for (index, was_ready) in were_ready.iter_mut().enumerate() {
                let replica = &mut self.replicas[index];
                *was_ready &= replica.health.verdict(Probe::Ready).passing;
                if replica.main.try_join_next().is_some() {
                    let (report, passes) = (replica.health.report(), replica.passes.clone());
                    self.replicas[index] = self.start_replica(&report.node_id, passes).await;
                    self.replicas[index].has_restarted = true;
                }
            }
        }
        were_ready
    }

    fn set_passing(&self, passing: [bool; 3]) {
        for (replica, passes) in self.replicas.iter().zip(passing) {
            replica.passes.store(passes, Relaxed);
        }
    }

    fn restarted(&self) -> usize {
        self.replicas
            .iter()
            .filter(|replica| replica.has_restarted)
            .count()
    }
}

async fn survive_a_long_outage(is_store_down: bool) {
    // For how many minutes the first replica fails alone, and whether it restarts in that time.
    for (minutes, restarts) in [(0, false), (1, false), (4, true)] {
        let case = format!("after {minutes} minutes");
        let mut service = Service::start(Some(0.3)).await;
        service.set_passing([false, true, true]);
        assert_eq!(service.run(minutes).await, [minutes == 0, true, true]);

        service.set_passing([false; 3]);
        service.store.is_down.store(is_store_down, Relaxed);
        assert_eq!(service.run(1).await, [minutes == 0, true, true], "{case}");
        // Longer than every expiry. The check has never passed in a restarted process, which
        // therefore stays unready.
        assert_eq!(service.run(30).await, [!restarts, true, true], "{case}");

        service.set_passing([true; 3]);
        service.store.is_down.store(false, Relaxed);
        service.run(1).await;
        assert_eq!(service.run(1).await, [true; 3], "{case}");
        assert_eq!(service.restarted(), usize::from(restarts), "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_shared_outage_restarts_no_ready_replica() {
    survive_a_long_outage(false).await;
}

#[tokio::test(start_paused = true)]
async fn a_long_outage_of_the_store_too_restarts_no_ready_replica() {
    survive_a_long_outage(true).await;
}

#[tokio::test(start_paused = true)]
async fn the_default_guard_allows_one_restart_in_each_deployment() {
    let mut service = Service::start(None).await;
    for names in [["d", "e", "f"], ["g", "h", "i"]] {
        service.deploy(names).await;
        service.set_passing([false; 3]);
        service.run(3).await;
        assert_eq!(service.restarted(), 1, "{names:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn replicas_with_a_failure_outside_of_readiness_take_turns_and_stay_ready_meanwhile() {
    let mut service = Service {
        probes: Probe::Health.into(),
        ..Service::default()
    };
    service.deploy(["a", "b", "c"]).await;
    service.set_passing([false; 3]);
    for turn in 1..=3 {
        let were_ready = service.run(3).await;
        assert_eq!(were_ready.iter().filter(|ready| **ready).count(), 2);
        assert_eq!(service.restarted(), turn);
        // The next turn begins when the restarted replica has recovered.
        for replica in &service.replicas {
            replica.passes.store(replica.has_restarted, Relaxed);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn replicas_that_wait_for_their_turn_keep_waiting_while_the_store_is_briefly_away_or_slow() {
    for is_slow in [false, true] {
        let mut service = Service::start_isolated(Probe::Health).await;
        service.set_passing([false; 3]);
        service.run(3).await;
        assert_eq!(service.restarted(), 1);

        let store = service.store.clone();
        let fault = if is_slow {
            &store.is_slow
        } else {
            &store.is_down
        };
        fault.store(true, Relaxed);
        let repair = async {
            sleep(Duration::from_secs(if is_slow { 50 } else { 12 })).await;
            fault.store(false, Relaxed);
        };
        tokio::join!(service.run(1), repair);
        assert_eq!(service.restarted(), 1, "slow: {is_slow}");
    }
}

#[tokio::test(start_paused = true)]
async fn in_a_long_outage_of_the_store_leaking_replicas_restart_one_after_the_other() {
    let mut service = Service::start_isolated(Probe::Health).await;
    service.store.is_down.store(true, Relaxed);
    service.set_passing([false; 3]);
    service.run(2).await;

    for expected in [[true, false, false], [true, true, false], [true; 3]] {
        service.run(2).await;
        let restarted = service.replicas.iter().map(|replica| replica.has_restarted);
        assert_eq!(restarted.collect::<Vec<_>>(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn without_the_store_a_failure_of_liveness_or_of_a_worker_waits_less_than_a_minute() {
    let mut service = Service::start_isolated(Probe::Live).await;
    service.store.is_down.store(true, Relaxed);
    service.set_passing([true, true, false]);
    service.run(2).await;
    assert_eq!(service.restarted(), 0);

    let shutdown = &service.replicas[1].shutdown;
    let worker = shutdown.spawn_worker("mail", INTERVAL, |_| async {});
    worker.unwrap();
    service.run(1).await;
    assert_eq!(service.restarted(), 2);
}
