//! Clusters over a store with faults, in paused time: seeded schedules of slow calls, lost answers, late
//! writes, partitions, and processes that are suspended.
#![allow(
    clippy::disallowed_methods,
    reason = "it reads the paused clock, and spawns processes"
)]

use std::future::{pending, poll_fn};
use std::ops::Range;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use health_core::{Health, Probe, ReporterSpec, Status, model::Budget};
use tokio::runtime::Builder;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{Cluster, MemoryStore, Records, Store, StoreError, Version};

const LEASE: Duration = Duration::from_secs(1);
/// Faults happen in this time, and not after it.
const FAULTS: Duration = Duration::from_secs(12);

/// Splitmix64. A seed fixes the faults, but not the order in `select!`: repeat a seed to reproduce its failure.
#[derive(Clone, Debug)]
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)) % bound
    }

    fn up_to(&mut self, max: Duration) -> Duration {
        let max = u64::try_from(max.as_millis()).unwrap();
        Duration::from_millis(self.below(max + 1))
    }

    /// Some periods of up to 3 leases.
    fn periods(&mut self, begin: Instant) -> Vec<Range<Instant>> {
        let count = self.below(6);
        let periods = (0..count).map(|_| {
            let start = begin + self.up_to(FAULTS);
            start..(start + self.up_to(LEASE * 3)).min(begin + FAULTS)
        });
        periods.collect()
    }
}

/// One member's unreliable connection to the store.
struct FaultyStore {
    store: MemoryStore,
    random: Mutex<Random>,
    faults_end: Instant,
    partitions: Vec<Range<Instant>>,
}

impl FaultyStore {
    /// Delivers a message: at once, after a while, or not at all.
    async fn transfer(&self) -> Result<(), StoreError> {
        let now = Instant::now();
        if self
            .partitions
            .iter()
            .any(|partition| partition.contains(&now))
        {
            return pending().await;
        }
        let (fault, delay) = {
            let mut random = self.random.lock().unwrap();
            (random.below(20), random.up_to(LEASE * 2))
        };
        match fault {
            _ if now >= self.faults_end => {}
            0 => sleep(delay).await,
            1 => return Err(StoreError::Unavailable("connection reset".into())),
            2..6 => sleep(delay / 50).await,
            _ => {}
        }
        Ok(())
    }
}

#[async_trait]
impl Store for FaultyStore {
    async fn read(&self) -> Result<Records, StoreError> {
        self.transfer().await?;
        let records = self.store.read().await;
        self.transfer().await?;
        records
    }

    async fn write(
        &self,
        key: &str,
        expected: Option<Version>,
        value: Option<&[u8]>,
    ) -> Result<Version, StoreError> {
        let late = self.random.lock().unwrap().below(20) == 0;
        if late && Instant::now() < self.faults_end {
            let (store, key, value) = (
                self.store.clone(),
                key.to_owned(),
                value.map(<[u8]>::to_vec),
            );
            let delay = self.random.lock().unwrap().up_to(LEASE * 2);
            tokio::spawn(async move {
                sleep(delay).await;
                let _ = store.write(&key, expected, value.as_deref()).await;
            });
            return pending().await;
        }
        self.transfer().await?;
        let written = self.store.write(key, expected, value).await;
        self.transfer().await?;
        written
    }
}

/// Runs a process, except while it is suspended.
async fn process(suspensions: Vec<Range<Instant>>, run: impl Future<Output = ()>) {
    let mut run = pin!(run);
    let mut resume = pin!(sleep(Duration::ZERO));
    poll_fn(|cx| {
        let now = Instant::now();
        match suspensions
            .iter()
            .find(|suspension| suspension.contains(&now))
        {
            Some(suspension) => {
                resume.as_mut().reset(suspension.end);
                resume.as_mut().poll(cx)
            }
            None => run.as_mut().poll(cx),
        }
    })
    .await;
}

/// A fenced resource that leaders act on. It records the highest epoch and its member.
#[derive(Clone, Default)]
struct Resource(Arc<Mutex<ResourceState>>);

#[derive(Default)]
struct ResourceState {
    epoch: u64,
    member: u64,
    /// Actions that came after one of a newer leader, or of another leader of the same epoch.
    stale: Vec<String>,
}

impl Resource {
    fn act(&self, member: u64, epoch: u64) {
        let mut last = self.0.lock().unwrap();
        if epoch < last.epoch || epoch == last.epoch && member != last.member {
            let (newer, other) = (last.epoch, last.member);
            last.stale
                .push(format!("{member} in {epoch} after {other} in {newer}"));
        } else {
            (last.epoch, last.member) = (epoch, member);
        }
    }
}

async fn simulate(seed: u64) -> u64 {
    let mut random = Random(seed);
    let (begin, store, resource) = (Instant::now(), MemoryStore::new(), Resource::default());
    let mut members = Vec::new();
    for member in 0..2 + random.below(4) {
        let health = Health::new();
        let faulty = FaultyStore {
            store: store.clone(),
            partitions: random.periods(begin),
            random: Mutex::new(Random(random.below(u64::MAX))),
            faults_end: begin + FAULTS,
        };
        // As during a deployment that changes the lease.
        let lease = if random.below(4) == 0 {
            LEASE * 2
        } else {
            LEASE
        };
        let builder = Cluster::builder(&health)
            .name(member.to_string())
            .lease(lease)
            .interval(LEASE);
        let (cluster, run) = builder.prepare(Box::new(faulty)).unwrap();
        let resource = resource.clone();
        let work = cluster.lead(move |epoch| {
            let resource = resource.clone();
            async move {
                loop {
                    resource.act(member, epoch);
                    sleep(LEASE / 10).await;
                }
            }
        });
        let step_down = {
            let (cluster, pause) = (cluster.clone(), LEASE + random.up_to(FAULTS));
            async move {
                while begin.elapsed() + pause < FAULTS {
                    sleep(pause).await;
                    cluster.step_down();
                }
            }
        };
        let all = async {
            tokio::join!(run, work, step_down);
        };
        tokio::spawn(process(random.periods(begin), all));
        members.push(cluster);
    }
    sleep_until(begin + FAULTS + LEASE * 6).await;
    let leaders = members.iter().filter(|member| member.is_leader());
    assert_eq!(leaders.count(), 1, "seed {seed}: {members:?}");
    let states: Vec<_> = members.iter().map(Cluster::state).collect();
    let actions = resource.0.lock().unwrap();
    let (epoch, stale) = (actions.epoch, &actions.stale);
    assert!(stale.is_empty(), "seed {seed}: {stale:?}");
    for state in states {
        assert_eq!(
            (state.epoch, state.store),
            (Some(epoch), Status::Healthy),
            "{state:?}"
        );
        assert_eq!(state.members.len(), members.len(), "{state:?}");
    }
    epoch
}

/// Replicas that fail together and alone, over a store that is slow and loses answers. Members that see each other
/// always keep the budget. Returns how often one was out.
async fn simulate_failures(seed: u64) -> u64 {
    const STEP: Duration = Duration::from_millis(50);
    let mut random = Random(seed);
    let (begin, store) = (Instant::now(), MemoryStore::new());
    let mut replicas = Vec::new();
    for member in 0..2 + random.below(6) {
        let health = Health::builder().node_id(member.to_string()).build();
        health.start().unwrap();
        let store = FaultyStore {
            store: store.clone(),
            partitions: Vec::new(),
            random: Mutex::new(Random(random.below(u64::MAX))),
            faults_end: begin + FAULTS * 2,
        };
        let cluster = Cluster::join(&health, store).await.unwrap();
        let spec = ReporterSpec::new("db")
            .critical()
            .within(cluster.budget(0.3));
        let db = health.reporter(spec).unwrap();
        db.set_healthy();
        replicas.push((health, cluster, db));
    }
    let allowed = Budget::new(0.3).of(replicas.len());
    let mut failing = vec![false; replicas.len()];
    let mut out_of_service = 0;
    let mut out = |is_steady: bool, failing: &[bool]| {
        let ready = |it: &(Health, Cluster, _)| it.0.verdict(Probe::Ready).passing;
        let out = replicas.iter().filter(|it| !ready(it)).count();
        let time = begin.elapsed();
        // The budget holds among members that see each other. One that is cut off needs time to notice that.
        let is_silent = |health: &Health| {
            let id = &health.report().node_id;
            let mut members = replicas.iter().flat_map(|it| it.1.state().members);
            members.any(|member| member.id == **id && !member.is_present())
        };
        let counted = replicas.iter().filter(|it| !ready(it) && !is_silent(&it.0));
        assert!(
            out <= allowed || counted.count() <= allowed,
            "seed {seed} at {time:?}: {out} are out, {failing:?}"
        );
        let count = failing.iter().filter(|fails| **fails).count();
        if is_steady {
            let expected = if count <= allowed { count } else { 0 };
            assert_eq!(out, expected, "seed {seed} at {time:?}: {failing:?}");
        }
        out_of_service += out as u64;
    };
    sleep(LEASE * 8).await;
    while begin.elapsed() < FAULTS * 3 {
        for (fails, (.., db)) in failing.iter_mut().zip(&replicas) {
            if random.below(4) == 0 {
                *fails = !*fails;
                if *fails {
                    db.set_unhealthy("connection refused");
                } else {
                    db.set_healthy();
                }
            }
        }
        for _ in 0..random.below(150) {
            sleep(STEP).await;
            out(false, &failing);
        }
    }
    sleep(LEASE * 8).await;
    out(true, &failing);
    out_of_service
}

#[test]
fn members_keep_the_budget_whatever_fails() {
    let soak = std::env::var_os("HEALTH_SOAK").is_some();
    let seeds = if soak { 10_000 } else { 12 };
    let mut out_of_service = 0;
    for seed in 0..seeds {
        let mut builder = Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build().unwrap();
        out_of_service += runtime.block_on(simulate_failures(seed));
    }
    assert!(
        out_of_service > seeds * 10,
        "hardly any member leaves: {out_of_service}"
    );
}

#[test]
fn no_two_leaders_act_whatever_the_store_does() {
    let mut epochs = 0;
    let soak = std::env::var_os("HEALTH_SOAK").is_some();
    let seeds = if soak { 10_000 } else { 25 };
    for seed in 0..seeds {
        let mut builder = Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build().unwrap();
        epochs += runtime.block_on(simulate(seed));
    }
    assert!(
        epochs > seeds * 3,
        "the schedules hardly ever change the leader: {epochs}"
    );
}
