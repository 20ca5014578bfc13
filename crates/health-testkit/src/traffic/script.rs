//! Runs one cell: starts its servers and its service, lets the event happen, and waits for the
//! recovery.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Barrier;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::cell::{Cell, Event, Load, Path, Profile};
use super::client::{Backend, Client, Failure, Setup};
use super::clock::Clock;
use super::limits::limits;
use super::link::{Delay, Link};
use super::oracle::Timeline;
use super::replica::{Node, Replica};
use crate::haproxy;
use crate::server::Server;

/// The longest wait for requests to succeed, or for a new node to become ready, in seconds.
const PATIENCE: f64 = 120.0;
/// For how many seconds the service is observed after it has recovered.
const AFTERMATH: f64 = 15.0;
/// Keeps the first logins and the events of the cells apart.
const STAGGER: Duration = Duration::from_millis(130);

/// When a cell may start its clock.
#[derive(Clone, Copy)]
pub(super) struct Start<'a> {
    /// Opens once all cells have their servers, whose start takes the CPU that the checks need.
    pub(super) barrier: &'a Barrier,
    pub(super) position: usize,
}

/// Returns a timeline for each node.
pub(super) fn run<C: Client>(cell: Cell, clock: Clock, start: Start<'_>) -> Vec<Timeline> {
    // The service runs on the worker, so this thread may block while it stops or starts a server.
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(1).enable_all().build().unwrap();

    let start_servers = || runtime.block_on(Environment::<C::Backend>::start(cell, clock));
    let environment = catch_unwind(AssertUnwindSafe(start_servers));
    start.barrier.wait();
    let mut environment = environment.unwrap_or_else(|panic| resume_unwind(panic));

    let timelines = runtime.block_on(async {
        sleep(STAGGER * u32::try_from(start.position).unwrap()).await;
        play::<C>(cell, clock, &mut environment).await
    });
    drop(runtime);
    environment.backend.stop();
    timelines
}

async fn play<C: Client>(
    cell: Cell,
    clock: Clock,
    environment: &mut Environment<C::Backend>,
) -> Vec<Timeline> {
    let port = environment.port();
    let setup = Setup { port, cell, clock };
    let origin = Instant::now();
    let connect = |_| Replica::<C>::connect(setup, origin);
    let replicas = join_all((0..cell.path.replicas()).map(connect)).await;
    let start_load =
        |load| -> Vec<_> { replicas.iter().map(|each| each.start_load(load)).collect() };
    let wait_until_served = async |since| {
        let is_served = || replicas.iter().all(|each| each.has_served_since(since));
        if !cell.load.is_quiet() {
            clock.wait_for(PATIENCE, is_served).await;
        }
    };
    // The oracle reports a node that takes longer.
    let ready_limit = 3.0 * limits(cell, clock).recovery;

    let first_requests = (!cell.load.is_quiet()).then(|| start_load(Load::Idle));
    wait_until_served(0.0).await;
    let mut nodes: Vec<_> = replicas.iter().map(Replica::start_node).collect();
    wait_until_ready(clock, &nodes, ready_limit).await;

    drop(first_requests);
    let _load = start_load(cell.load);
    clock.sleep(warm_up(cell)).await;

    // An event in the service happens to its first replica.
    let first = &replicas[0];
    let mut taken = Vec::new();
    if let Event::Leak | Event::Silence | Event::SilenceWithTimeouts | Event::SilentFailover =
        cell.event
    {
        let connections = fill_pool(&first.client, cell).await;
        taken.extend(connections.into_iter().map(Result::unwrap));
    }
    if cell.event == Event::SilentFailover {
        taken.clear();
        // A pool may test a connection before that is idle again.
        clock.sleep(3.0).await;
    }

    let began = clock.seconds_since(origin);
    environment.begin(cell.event).await;
    match cell.event {
        Event::Silence | Event::SilenceWithTimeouts => {
            for connection in taken.drain(..) {
                first.spawn_request(connection);
            }
        }
        Event::NewNode => {
            nodes.push(first.start_node());
            wait_until_ready(clock, &nodes, PATIENCE).await;
        }
        _ if cell.load == Load::Workers => _ = tokio::spawn(first.clone().work()),
        _ => {}
    }
    clock.sleep(duration(cell, clock)).await;

    let refused_logins = match cell.path {
        Path::CrowdedPgBouncer => start_newcomers::<C>(setup).await,
        Path::PackedPgBouncer => usize::from(C::connect(setup).await.acquire().await.is_err()),
        _ => 0,
    };
    drop(taken);
    environment.end(cell.event).await;
    let ended = clock.seconds_since(origin);

    if cell.event != Event::NewNode {
        wait_until_served(ended).await;
        wait_until_ready(clock, &nodes, ready_limit).await;
        clock.sleep(AFTERMATH).await;
    }

    let owners = replicas.iter().cycle();
    let timeline =
        |(replica, node): (&Replica<C>, _)| replica.timeline(node, began..ended, refused_logins);
    owners.zip(&nodes).map(timeline).collect()
}

async fn fill_pool<C: Client>(client: &C, cell: Cell) -> Vec<Result<C::Connection, Failure>> {
    join_all((0..cell.pool_size()).map(|_| client.acquire())).await
}

/// Fills the pools of three more replicas at once, and returns how many of their logins fail.
async fn start_newcomers<C: Client>(setup: Setup) -> usize {
    let start = async |_| fill_pool(&C::connect(setup).await, setup.cell).await;
    let logins = join_all((0..3).map(start)).await;
    logins.iter().flatten().filter(|each| each.is_err()).count()
}

async fn wait_until_ready(clock: Clock, nodes: &[Node], limit: f64) {
    let all_are_ready = || nodes.iter().all(Node::is_ready);
    clock.wait_for(limit, all_are_ready).await;
}

/// For how many seconds the load runs before the event.
fn warm_up(cell: Cell) -> f64 {
    match cell.event {
        // By then the queue of an overloaded pool is at or near its full length.
        Event::NewNode => 40.0,
        // By then a request waits longer than a run of the check.
        _ if cell.load.exceeds_capacity() => 20.0,
        _ => 10.0,
    }
}

/// For how many seconds the event lasts.
pub(super) fn duration(cell: Cell, clock: Clock) -> f64 {
    match cell.event {
        Event::Disconnect => 0.1,
        Event::Failover => 3.0,
        Event::Freeze => 4.0,
        Event::OversizedValue | Event::RetriedValue => 20.0,
        Event::TableLock if cell.path == Path::CrowdedPgBouncer => 50.0,
        Event::TableLock => 45.0,
        // This outlasts the progress timeout, and the minute after which a dedicated connection
        // logs in again.
        Event::None
        | Event::ChangedPassword
        | Event::ConnectionLimit
        | Event::NewNode
        | Event::SilentFailover => 80.0,
        // The oracle requires nothing in the last 10 s of an outage.
        _ if clock == Clock::Scaled => limits(cell, clock).failure + 12.0,
        _ => limits(cell, clock).failure + 20.0,
    }
}

/// Everything outside of the service: its servers, and the path to them.
struct Environment<B> {
    backend: B,
    link: Option<Link>,
    haproxy: Option<Server>,
    pooler: Option<Server>,
}

impl<B: Backend> Environment<B> {
    async fn start(cell: Cell, clock: Clock) -> Self {
        // Otherwise the servers would starve the cells of other processes.
        static STARTS: Semaphore = Semaphore::const_new(4);
        let _permit = STARTS.acquire().await;

        let mut environment = Self {
            backend: B::start(cell).await,
            link: None,
            haproxy: None,
            pooler: None,
        };
        let affects_network = matches!(
            cell.event,
            Event::BlackHole
                | Event::Failover
                | Event::Silence
                | Event::SilenceWithTimeouts
                | Event::SilentFailover
                | Event::Disconnect
        );
        let needs_link = affects_network || matches!(cell.path, Path::Slow | Path::SlowLogin);
        if needs_link && !B::KIND.announces_addresses() {
            let delay = Delay {
                each: clock.seconds(cell.path.delay()),
                first: clock.seconds(cell.path.login_delay()),
            };
            environment.link = Some(Link::start(environment.port(), delay).await);
        }
        if cell.path == Path::PgBouncerAndHaproxy {
            environment.haproxy = Some(haproxy::start(environment.port()));
        }
        if cell.path.has_pooler() {
            environment.pooler = Some(B::start_pooler(environment.port()).unwrap());
        }
        environment
    }

    /// The port to which the service connects.
    fn port(&self) -> u16 {
        match (self.pooler.as_ref().or(self.haproxy.as_ref()), &self.link) {
            (Some(proxy), _) => proxy.port,
            (None, Some(link)) => link.port,
            (None, None) => self.backend.port(),
        }
    }

    async fn begin(&mut self, event: Event) {
        if let Some(link) = &mut self.link {
            match event {
                Event::Kill | Event::Failover => link.refuse().await,
                Event::BlackHole => link.silence_all(),
                Event::Silence
                | Event::SilenceWithTimeouts
                | Event::SilentFailover
                | Event::Disconnect => link.silence_open(),
                _ => {}
            }
        }
        match event {
            Event::Freeze => self.backend.servers().iter().for_each(Server::suspend),
            Event::Kill => self.backend.servers().iter_mut().for_each(Server::kill),
            _ => self.backend.begin(event).await,
        }
    }

    async fn end(&mut self, event: Event) {
        match event {
            Event::Freeze => self.backend.servers().iter().for_each(Server::resume),
            Event::Kill => self.backend.servers().iter_mut().for_each(Server::restart),
            _ => self.backend.end(event).await,
        }
        if let Some(link) = &mut self.link {
            link.restore(self.backend.port()).await;
        }
    }
}

/// A client in the list of a matrix.
#[derive(Clone, Copy)]
pub struct Subject {
    pub(super) profile: Profile,
    pub(super) run: fn(Cell, Clock, Start<'_>) -> Vec<Timeline>,
}

impl Subject {
    pub fn of<C: Client>() -> Self {
        Self {
            profile: Profile {
                server: C::Backend::KIND,
                name: C::NAME,
                kind: C::KIND,
            },
            run: run::<C>,
        }
    }
}
