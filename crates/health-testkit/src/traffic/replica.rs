//! One replica of the service: it sends requests, and records them and the readiness of its nodes.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use health_core::integration::util::lock;
use health_core::{CheckExt, Health, Probe, Registration};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval_at, timeout};

use super::cell::{Cell, ClientKind, Event, Load, POOL_SIZE, Path};
use super::client::{Backend, Client, Failure, Setup};
use super::clock::Clock;
use super::oracle::{Request, Sample, Timeline};

/// For how many seconds a request of a loaded service holds its connection.
const WORK: f64 = 2.0;
const WORKERS: u32 = 4;
/// How many requests a pool on the slow path has in flight; the service sheds the others. In a
/// longer queue, each request would time out during its login, and the pool would never fill again.
const SLOW_CONCURRENCY: usize = 40;
/// The `default_pool_size` of `PgBouncer`.
const POOLER_SIZE: u32 = 20;
/// The seconds between two samples of readiness.
const SAMPLE_INTERVAL: f64 = 0.25;

/// Its tasks run until the runtime of the cell ends.
#[derive(Clone)]
pub(super) struct Replica<C> {
    pub(super) client: C,
    setup: Setup,
    /// The zero of all times in the timelines.
    origin: Instant,
    requests: Arc<Mutex<Vec<Request>>>,
}

/// A node with a critical check of the client.
#[derive(Clone)]
pub(super) struct Node {
    health: Health,
    samples: Arc<Mutex<Vec<Sample>>>,
}

impl<C: Client> Replica<C> {
    pub(super) async fn connect(setup: Setup, origin: Instant) -> Self {
        Self {
            client: C::connect(setup).await,
            setup,
            origin,
            requests: Arc::default(),
        }
    }

    fn now(&self) -> f64 {
        self.setup.clock.seconds_since(self.origin)
    }

    /// Starts a node, and records its readiness from now on.
    pub(super) fn start_node(&self) -> Node {
        let node = Node {
            health: Health::new(),
            samples: Arc::default(),
        };
        node.health.register(self.check().critical()).unwrap();
        node.health.start().unwrap();

        let replica = self.clone();
        let observed = node.clone();
        tokio::spawn(async move {
            loop {
                observed.sample(replica.now());
                replica.setup.clock.sleep(SAMPLE_INTERVAL).await;
            }
        });
        node
    }

    fn check(&self) -> Registration {
        let check = self.client.check();
        let clock = self.setup.clock;
        match clock {
            Clock::Real => check.into(),
            Clock::Scaled => C::Backend::set_progress_timeout(check, clock.seconds(60.0))
                .interval(clock.seconds(2.0))
                .timeout(clock.seconds(5.0)),
        }
    }

    /// Sends requests until the returned set is dropped. Those in flight then continue.
    pub(super) fn start_load(&self, load: Load) -> JoinSet<()> {
        let mut sources = JoinSet::new();
        match rate(self.setup.cell, load) {
            Some(rate) => _ = sources.spawn(self.clone().send_at(rate, load)),
            None if load.is_quiet() => {}
            None => sources.extend((0..WORKERS).map(|_| self.clone().work())),
        }
        sources
    }

    /// Sends requests whether or not earlier ones have ended.
    async fn send_at(self, rate: f64, load: Load) {
        let limit = match self.setup.cell {
            Cell {
                path: Path::Slow,
                client,
                ..
            } if client.kind != ClientKind::Multiplexed => SLOW_CONCURRENCY,
            _ => Semaphore::MAX_PERMITS,
        };
        let in_flight = Arc::new(Semaphore::new(limit));
        let work = if load == Load::Idle { 0.0 } else { WORK };

        let period = self.setup.clock.seconds(1.0 / rate);
        let first = Instant::now() + period.mul_f64(fastrand::f64());
        let mut arrivals = interval_at(first, period);
        loop {
            arrivals.tick().await;
            if let Ok(permit) = Arc::clone(&in_flight).try_acquire_owned() {
                let replica = self.clone();
                tokio::spawn(async move {
                    replica.send(None, work).await;
                    drop(permit);
                });
            }
        }
    }

    /// Sends requests back to back, with a pause after a failure.
    pub(super) async fn work(self) {
        loop {
            if !self.send(None, WORK).await {
                self.setup.clock.sleep(1.0).await;
            }
        }
    }

    pub(super) fn spawn_request(&self, connection: C::Connection) {
        let replica = self.clone();
        tokio::spawn(async move { replica.send(Some(connection), WORK).await });
    }

    /// Sends a request on `connection`, or on the next one that the client provides. Records it,
    /// and returns whether it has succeeded.
    async fn send(&self, connection: Option<C::Connection>, work: f64) -> bool {
        let sent = self.now();
        let result = self.request(connection, work).await;
        lock(&self.requests).push(Request {
            sent,
            ended: self.now(),
            result,
        });
        result.is_ok()
    }

    async fn request(&self, connection: Option<C::Connection>, work: f64) -> Result<(), Failure> {
        let Setup { cell, clock, .. } = self.setup;
        let (acquire_limit, write_limit) = match cell.event {
            Event::SilenceWithTimeouts => (10.0, 10.0),
            // A request waits for a connection as long as sqlx lets it, and never abandons a query.
            _ => (30.0, 3_600.0),
        };

        let mut connection = if let Some(connection) = connection {
            connection
        } else {
            let acquire = timeout(clock.seconds(acquire_limit), self.client.acquire());
            acquire.await.unwrap_or(Err(Failure::Timeout))?
        };
        let write = self.client.write(&mut connection, clock.seconds(work));
        let write = timeout(clock.seconds(write_limit), write);
        write.await.unwrap_or(Err(Failure::Timeout))
    }

    /// Whether a request has succeeded at `time` or later.
    pub(super) fn has_served_since(&self, time: f64) -> bool {
        let is_served = |request: &Request| request.ended >= time && request.result.is_ok();
        lock(&self.requests).iter().rev().any(is_served)
    }

    pub(super) fn timeline(
        &self,
        node: &Node,
        event: Range<f64>,
        refused_logins: usize,
    ) -> Timeline {
        Timeline {
            requests: lock(&self.requests).clone(),
            samples: lock(&node.samples).clone(),
            event,
            is_outage: self.setup.cell.event.is_outage(),
            refused_logins,
        }
    }
}

impl Node {
    pub(super) fn is_ready(&self) -> bool {
        self.health.verdict(Probe::Ready).passing
    }

    fn sample(&self, time: f64) {
        let check = &self.health.report().checks[0];
        let sample = Sample {
            time,
            is_ready: self.is_ready(),
            status: check.status(),
            message: check.reason().into_owned(),
        };
        lock(&self.samples).push(sample);
    }
}

/// How many requests a replica sends in a second. Workers have no fixed rate.
fn rate(cell: Cell, load: Load) -> Option<f64> {
    let connections = if cell.path.has_pooler() {
        f64::from(POOLER_SIZE) / f64::from(cell.path.replicas())
    } else {
        f64::from(POOL_SIZE)
    };
    // A request needs one to three round trips, because a pool may test a connection before and
    // after its use.
    let delay = cell.path.delay();
    let highest_capacity = connections / (WORK + delay);
    let lowest_capacity = connections / (WORK + 3.0 * delay);

    Some(match load {
        Load::Idle => 1.0 / (1.0 + delay),
        Load::Busy if cell.client.kind == ClientKind::Multiplexed => 20.0,
        Load::Busy => 0.5 * lowest_capacity,
        Load::Overloaded => 2.0 * highest_capacity,
        Load::Flooded => 5.0 * highest_capacity,
        Load::Workers | Load::Quiet(_) => return None,
    })
}
