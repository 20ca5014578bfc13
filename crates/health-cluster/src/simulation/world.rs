//! The simulated world: a store and a network whose faults follow from a seed.

use std::collections::BTreeMap;
use std::future::{pending, poll_fn};
use std::io;
use std::ops::Range;
use std::pin::pin;
use std::sync::{Arc, Mutex, Weak};
use std::task::Poll;
use std::time::Duration;

use async_trait::async_trait;
use fastrand::Rng;
use health_core::Health;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::clock::Clock;
use crate::driver::Driver;
use crate::extension::ClusterExtension;
use crate::leader::context::NAME;
use crate::membership::member::Heartbeat;
use crate::membership::transport::{Responder, Transport};
use crate::shared::Shared;
use crate::{Cluster, MemoryStore, Record, Records, Store, StoreError, Version};

pub(super) const SECOND: Duration = Duration::from_secs(1);

pub(super) type Periods = Vec<Range<Instant>>;

/// When the links of one member are faulty, and how wrong its clock is.
#[derive(Clone, Debug, Default)]
pub(super) struct Faults {
    /// Calls to the store are slow, lost, or applied late.
    pub(super) store_lossy: Periods,
    pub(super) store_cut: Periods,
    /// The member reaches only the peers that are cut off too.
    pub(super) peers_cut: Periods,
    /// By how many percent the member's clock runs fast, or slow if negative.
    pub(super) clock_drift: i32,
}

pub(super) struct World {
    pub(super) begin: Instant,
    pub(super) store: MemoryStore,
    /// The key, the value and the time of each write.
    pub(super) log: watch::Sender<Vec<(String, Vec<u8>, Instant)>>,
    random: Mutex<Rng>,
    members: Mutex<BTreeMap<String, (Weak<Shared>, Faults)>>,
}

/// Whether one of the periods includes a moment of the last `window`.
pub(super) fn was_active(periods: &Periods, window: Duration) -> bool {
    let now = Instant::now();
    periods
        .iter()
        .any(|period| period.start <= now && now < period.end + window)
}

fn is_active(periods: &Periods) -> bool {
    was_active(periods, Duration::ZERO)
}

impl World {
    /// Runs a scenario in paused time.
    pub(super) fn run<T>(seed: u64, scenario: impl AsyncFnOnce(Arc<Self>) -> T) -> T {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build().unwrap();
        runtime.block_on(async {
            let world = Self {
                begin: Instant::now(),
                store: MemoryStore::new(),
                log: watch::Sender::default(),
                random: Mutex::new(Rng::with_seed(seed)),
                members: Mutex::default(),
            };
            scenario(Arc::new(world)).await
        })
    }

    async fn put(
        &self,
        key: &str,
        expected: Option<&Version>,
        value: &[u8],
    ) -> Result<Version, StoreError> {
        let version = self.store.put(key, expected, value).await?;
        self.log
            .send_modify(|log| log.push((key.to_owned(), value.to_vec(), Instant::now())));
        // A scenario may kill the writer before the response.
        tokio::task::yield_now().await;
        Ok(version)
    }

    /// Every value that `key` has had.
    pub(super) fn writes(&self, key: &str) -> Vec<Vec<u8>> {
        let log = self.log.borrow();
        log.iter()
            .filter(|write| write.0 == key)
            .map(|write| write.1.clone())
            .collect()
    }

    pub(super) fn below(&self, bound: u64) -> u64 {
        self.random.lock().unwrap().u64(..bound)
    }

    pub(super) fn choose<T: Copy>(&self, options: &[T]) -> T {
        options[self.random.lock().unwrap().usize(..options.len())]
    }

    pub(super) fn up_to(&self, max: Duration) -> Duration {
        Duration::from_millis(self.below(u64::try_from(max.as_millis()).unwrap() + 1))
    }

    /// Up to `count` periods of up to `length` seconds, `within` these seconds of the run.
    pub(super) fn periods(&self, count: u64, length: u32, within: Range<u32>) -> Periods {
        let first = self.begin + SECOND * within.start;
        let last = self.begin + SECOND * within.end;
        let periods = (0..self.below(count + 1)).map(|_| {
            let start = first + self.up_to(last - first);
            start..last.min(start + self.up_to(SECOND * length))
        });
        periods.collect()
    }

    /// Adds a member. The caller runs its driver.
    pub(super) fn join(
        self: &Arc<Self>,
        name: u64,
        lease: Duration,
        faults: Faults,
    ) -> (Cluster, Driver) {
        self.join_with_interval(name, lease, SECOND, faults)
    }

    /// Adds a member with another heartbeat interval. A long interval makes hours cheap to
    /// simulate.
    pub(super) fn join_with_interval(
        self: &Arc<Self>,
        name: u64,
        lease: Duration,
        interval: Duration,
        faults: Faults,
    ) -> (Cluster, Driver) {
        let health = Health::builder().node_id(name.to_string()).build();
        health.start().unwrap();
        let link = Link {
            world: Arc::clone(self),
            faults: faults.clone(),
        };
        let incarnation = self.below(u64::MAX);
        let endpoint = Some((name.to_string(), incarnation.to_string()));
        let clock = Clock::simulated(
            self.begin.into_std(),
            100_u32.saturating_add_signed(faults.clock_drift),
        );
        let builder = Cluster::builder(&health).lease(lease).interval(interval);
        let (cluster, mut driver) = builder
            .assemble(link.clone(), clock, incarnation, endpoint)
            .unwrap();
        driver.transport = Some(Box::new(link));
        health
            .attach(NAME, ClusterExtension(cluster.shared.clone()))
            .unwrap();
        self.members
            .lock()
            .unwrap()
            .insert(name.to_string(), (Arc::downgrade(&cluster.shared), faults));
        (cluster, driver)
    }
}

/// One member's connection to the store and to its peers.
#[derive(Clone)]
struct Link {
    world: Arc<World>,
    faults: Faults,
}

impl Link {
    /// Delivers a message: at once, after a while, or not at all.
    async fn transfer(&self) -> Result<(), StoreError> {
        let delay = self.world.up_to(SECOND * 2);
        match self.world.below(20) {
            _ if is_active(&self.faults.store_cut) => pending().await,
            _ if !is_active(&self.faults.store_lossy) => {}
            0 => sleep(delay).await,
            1 => return Err(StoreError::Unavailable("connection reset".into())),
            2..6 => sleep(delay / 50).await,
            _ => {}
        }
        Ok(())
    }

    async fn call<T>(
        &self,
        call: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        self.transfer().await?;
        let result = call.await;
        self.transfer().await?;
        result
    }
}

#[async_trait]
impl Store for Link {
    async fn get(&self, key: &str) -> Result<Option<Record>, StoreError> {
        self.call(self.world.store.get(key)).await
    }

    async fn list(&self, prefix: &str) -> Result<Records, StoreError> {
        self.call(self.world.store.list(prefix)).await
    }

    async fn put(
        &self,
        key: &str,
        expected: Option<&Version>,
        value: &[u8],
    ) -> Result<Version, StoreError> {
        if is_active(&self.faults.store_lossy) && self.world.below(20) == 0 {
            let key = key.to_owned();
            let expected = expected.cloned();
            let value = value.to_vec();
            let world = Arc::clone(&self.world);
            tokio::spawn(async move {
                sleep(world.up_to(SECOND * 2)).await;
                let _ = world.put(&key, expected.as_ref(), &value).await;
            });
            return pending().await;
        }
        self.call(self.world.put(key, expected, value)).await
    }

    async fn delete(&self, key: &str, expected: &Version) -> Result<(), StoreError> {
        self.call(self.world.store.delete(key, expected)).await
    }
}

#[async_trait]
impl Transport for Link {
    async fn exchange(&self, peer: &Heartbeat, me: &Heartbeat) -> io::Result<Heartbeat> {
        let (server, faults) = self.world.members.lock().unwrap()[&peer.member.id].clone();
        if is_active(&faults.peers_cut) != is_active(&self.faults.peers_cut) {
            return pending().await;
        }
        sleep(self.world.up_to(SECOND / 20)).await;
        let is_trusted = |server: &Arc<Shared>| {
            server.me == peer.member.member_id()
                && server.owner(me.fingerprint.as_ref().unwrap()).is_some()
        };
        let response = server
            .upgrade()
            .filter(is_trusted)
            .map(|server| server.respond(me.clone()));
        sleep(self.world.up_to(SECOND / 20)).await;
        response.ok_or(io::ErrorKind::ConnectionRefused.into())
    }
}

/// Runs a process, except while it is suspended.
pub(super) async fn process<T>(suspensions: Periods, run: impl Future<Output = T>) -> T {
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
                assert!(resume.as_mut().poll(cx).is_pending());
                Poll::Pending
            }
            None => run.as_mut().poll(cx),
        }
    })
    .await
}
