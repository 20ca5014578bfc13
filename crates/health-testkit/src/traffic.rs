//! Sends requests through a real pool, and asserts that readiness agrees with what the requests
//! experience.
//!
//! Times are in the seconds of a check with default options. Outside of `cargo xtask soak`, such a
//! second lasts 400 ms. A login does not scale, and must fit into the check's timeout on a busy
//! machine.

use std::cell::RefCell;
use std::fmt;
use std::io::Write as _;
use std::rc::Rc;
use std::sync::Barrier;
use std::time::Duration;

use futures_util::future::join_all;
use health_core::{CheckExt, Health, Probe, Registration};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Instant, interval, sleep, timeout};

use crate::harness::block_on;
use crate::proxy::Proxy;
use crate::server::Server;

/// The size of each pool. A request holds its connection for a second, so this is also the capacity
/// per second.
pub const POOL_SIZE: u32 = 10;
/// The node must be unready once no request has succeeded for this many seconds.
const UNREADY_WITHIN: u32 = 100;
/// The node must be ready this many seconds after the requests have recovered.
const READY_WITHIN: u32 = 30;
/// A pool is serving while at most this many seconds pass between two successful requests.
const MAX_GAP: u32 = 2;
/// How many seconds a load lasts after the node that started under it has become ready.
const LOAD_SECONDS: u32 = 90;
/// The longest wait for something that has no limit of its own, in seconds.
const PATIENCE: u32 = 300;
const NORMAL_LOAD: f64 = 0.3;

/// A kind of pool, and its server.
#[allow(async_fn_in_trait, reason = "called by `run` alone")]
pub trait PoolUnderTest: Clone + 'static {
    type Connection;

    async fn start_server() -> Server;

    /// Makes the server refuse every login for its limit of connections, and end the pool's
    /// connections. Awaiting the returned future undoes that.
    async fn refuse_logins(port: u16) -> impl Future<Output = ()>;

    /// Creates a pool of [`POOL_SIZE`] connections. Its other options are the defaults, with times
    /// in [`seconds`].
    fn new(port: u16) -> Self;

    fn check(&self, progress_timeout: Duration) -> Registration;

    async fn acquire(&self) -> Option<Self::Connection>;

    /// Sends a query, and returns whether it has succeeded.
    async fn query(connection: &mut Self::Connection) -> bool;
}

#[derive(Clone, Copy, Debug)]
enum Scenario {
    /// Requests arrive at this multiple of the pool's capacity.
    Load(f64),
    Fault(Fault),
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Leak,
    /// The open connections fall silent while they are in use, and new logins work.
    Silence {
        give_up_after: Option<u32>,
    },
    RefusedLogins,
    /// The server stops while requests arrive at this multiple of the pool's capacity.
    StoppedServer(f64),
}

const SCENARIOS: [Scenario; 7] = [
    Scenario::Load(NORMAL_LOAD),
    Scenario::Load(2.0),
    Scenario::Fault(Fault::Leak),
    Scenario::Fault(Fault::Silence {
        give_up_after: None,
    }),
    Scenario::Fault(Fault::Silence {
        give_up_after: Some(10),
    }),
    Scenario::Fault(Fault::RefusedLogins),
    Scenario::Fault(Fault::StoppedServer(NORMAL_LOAD)),
];

/// These run only with real timings. Under their load, a login on a busy machine outlasts the
/// scaled timeout of a check.
const SOAK_SCENARIOS: [Scenario; 2] = [
    Scenario::Load(5.0),
    Scenario::Fault(Fault::StoppedServer(5.0)),
];

fn is_soak() -> bool {
    std::env::var_os("HEALTH_SOAK").is_some()
}

/// Converts the seconds of a scenario into real time.
pub fn seconds(count: u32) -> Duration {
    let second_ms = if is_soak() { 1_000 } else { 400 };
    Duration::from_millis(second_ms) * count
}

fn seconds_since(start: Instant) -> u32 {
    u32::try_from(start.elapsed().as_millis() / seconds(1).as_millis()).unwrap()
}

/// Runs all scenarios at once, each with a separate server and runtime, and prints what happened in
/// each.
///
/// `cargo xtask soak` selects tests by name, so the name of the calling test must contain
/// `agrees_with_requests`.
pub fn run<P: PoolUnderTest>() {
    let mut scenarios = SCENARIOS.to_vec();
    if is_soak() {
        scenarios.extend(SOAK_SCENARIOS);
    }

    // Starting the servers takes the CPU that the scenarios need.
    let started = Barrier::new(scenarios.len());
    let test = std::thread::current().name().unwrap_or_default().to_owned();
    std::thread::scope(|scope| {
        for scenario in scenarios {
            let name = format!("{test}, {scenario:?}");
            let thread = std::thread::Builder::new().name(name.clone());
            let started = &started;
            let body = move || {
                let server = std::panic::catch_unwind(|| block_on(P::start_server()));
                started.wait();
                let mut server = server.unwrap();

                let run = async {
                    match scenario {
                        Scenario::Load(load) => survive::<P>(&server, load).await,
                        Scenario::Fault(fault) => fail_and_recover::<P>(&mut server, fault).await,
                    }
                };
                // The requests are dropped within the runtime, which sqlx needs for returning a
                // connection.
                let summary = block_on(async { LocalSet::new().run_until(run).await });

                // The test runner would hide the output of `eprintln!`.
                let _ = writeln!(std::io::stderr(), "{name}: {summary}");
                server.end(rustix::process::Signal::TERM);
            };
            thread.spawn_scoped(scope, body).unwrap();
        }
    });
}

/// A node stays ready under `load`, and a second node becomes ready although it starts under that
/// load.
async fn survive<P: PoolUnderTest>(server: &Server, load: f64) -> String {
    let service = Service::new(P::new(server.port), Some(30));
    let first = Node::start(&service.pool);
    first.wait_until_ready(PATIENCE).await;

    service.send_requests(load);
    let both = async {
        // By now the queue has its full length.
        sleep(seconds(40)).await;
        let second = Node::start(&service.pool);
        let startup = second.wait_until_ready(PATIENCE).await;
        let _ = timeout(seconds(LOAD_SECONDS), second.assert_stays_ready()).await;
        startup
    };
    let startup = tokio::select! {
        startup = both => startup,
        () = first.assert_stays_ready() => unreachable!(),
    };

    let log = service.log.borrow();
    let percent = 100 * log.successes / (log.successes + log.failures);
    assert!(
        load < 2.0 || log.failures > 0,
        "the pool was not overloaded"
    );
    format!(
        "{percent} % of the requests succeed; stays ready; a new node is ready after {startup} s"
    )
}

async fn fail_and_recover<P: PoolUnderTest>(server: &mut Server, fault: Fault) -> String {
    let (proxy, proxy_port) = Proxy::start(server.port, Duration::ZERO);
    let service = match fault {
        Fault::Silence { give_up_after } => Service::new(P::new(proxy_port), give_up_after),
        _ => Service::new(P::new(server.port), Some(30)),
    };
    let node = Node::start(&service.pool);
    node.wait_until_ready(PATIENCE).await;

    let connections = join_all((0..POOL_SIZE).map(|_| service.pool.acquire())).await;
    let connections: Vec<_> = connections.into_iter().map(Option::unwrap).collect();
    service.send_requests(match fault {
        Fault::StoppedServer(load) => load,
        _ => NORMAL_LOAD,
    });

    let outage = match fault {
        Fault::Leak => {
            let outage = service.watch_outage(&node).await;
            drop(connections);
            outage
        }
        Fault::Silence { .. } => {
            proxy.blackhole_existing();
            for connection in connections {
                service.spawn_request(async { Some(connection) });
            }
            let outage = service.watch_outage(&node).await;
            proxy.close_blackholed();
            outage
        }
        Fault::RefusedLogins => {
            drop(connections);
            let undo = P::refuse_logins(server.port).await;
            let outage = service.watch_outage(&node).await;
            undo.await;
            outage
        }
        Fault::StoppedServer(_) => {
            drop(connections);
            // An overload has a long queue by then.
            sleep(seconds(20)).await;
            server.kill();
            let outage = service.watch_outage(&node).await;
            server.restart();
            outage
        }
    };

    // Some pools replace silent connections by themselves.
    let may_heal = matches!(fault, Fault::Silence { .. });
    assert!(may_heal || outage.longest >= UNREADY_WITHIN, "{outage}");
    service.wait_for_a_new_success().await;
    let recovery = node.wait_until_ready(READY_WITHIN).await;
    format!("{outage}; ready {recovery} s after the requests")
}

/// What happened during a fault, in seconds.
struct Outage {
    /// The longest time without a successful request.
    longest: u32,
    unready_after: Option<u32>,
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no request succeeds for {} s; ", self.longest)?;
        match self.unready_after {
            Some(time) => write!(f, "unready after {time} s"),
            None => write!(f, "stays ready"),
        }
    }
}

/// A node with a critical check of the pool.
struct Node(Health);

impl Node {
    fn start(pool: &impl PoolUnderTest) -> Self {
        let check = pool.check(seconds(60)).critical();
        let check = check.interval(seconds(2)).timeout(seconds(5));
        let health = Health::new();
        health.register(check).unwrap();
        health.start().unwrap();
        Self(health)
    }

    fn is_ready(&self) -> bool {
        self.0.verdict(Probe::Ready).passing
    }

    /// Returns how many seconds it took.
    async fn wait_until_ready(&self, limit: u32) -> u32 {
        let start = Instant::now();
        while !self.is_ready() {
            assert!(seconds_since(start) < limit, "{:?}", self.0.report());
            sleep(seconds(1)).await;
        }
        seconds_since(start)
    }

    async fn assert_stays_ready(&self) {
        loop {
            assert!(self.is_ready(), "{:?}", self.0.report());
            sleep(seconds(1)).await;
        }
    }
}

/// Sends requests through a pool.
#[derive(Clone)]
struct Service<P> {
    pool: P,
    /// The seconds after which a request that has no response is dropped.
    give_up_after: Option<u32>,
    log: Rc<RefCell<RequestLog>>,
}

struct RequestLog {
    successes: u32,
    failures: u32,
    last_success: Instant,
    /// When the newest of the successful requests was sent.
    newest_success_sent: Instant,
}

impl<P: PoolUnderTest> Service<P> {
    fn new(pool: P, give_up_after: Option<u32>) -> Self {
        let log = RequestLog {
            successes: 0,
            failures: 0,
            last_success: Instant::now(),
            newest_success_sent: Instant::now(),
        };
        Self {
            pool,
            give_up_after,
            log: Rc::new(RefCell::new(log)),
        }
    }

    /// Sends requests at `load` times the capacity, whether or not earlier ones have ended.
    fn send_requests(&self, load: f64) {
        let service = self.clone();
        let mut arrivals = interval(seconds(1).div_f64(load * f64::from(POOL_SIZE)));
        spawn_local(async move {
            loop {
                arrivals.tick().await;
                let pool = service.pool.clone();
                service.spawn_request(async move { pool.acquire().await });
            }
        });
    }

    fn spawn_request(&self, acquire: impl Future<Output = Option<P::Connection>> + 'static) {
        let limit = self.give_up_after.map_or(Duration::MAX, seconds);
        let log = Rc::clone(&self.log);
        let request = async move {
            let mut connection = timeout(limit, acquire).await.ok()??;
            sleep(seconds(1)).await;
            timeout(limit, P::query(&mut connection)).await.ok()
        };

        spawn_local(async move {
            let sent = Instant::now();
            let has_succeeded = request.await == Some(true);
            let mut log = log.borrow_mut();
            if has_succeeded {
                log.successes += 1;
                log.last_success = Instant::now();
                log.newest_success_sent = log.newest_success_sent.max(sent);
            } else {
                log.failures += 1;
            }
        });
    }

    /// Asserts that the node is unready whenever no request has succeeded for long, and ready if
    /// the pool has healed.
    async fn watch_outage(&self, node: &Node) -> Outage {
        let start = Instant::now();
        let mut unready_after = None;
        let mut longest_outage = 0;
        let mut serving_since = start;

        while seconds_since(start) < UNREADY_WITHIN + 10 {
            sleep(seconds(1)).await;
            let outage = seconds_since(self.log.borrow().last_success);
            longest_outage = longest_outage.max(outage);
            if outage > MAX_GAP {
                serving_since = Instant::now();
            }

            if node.is_ready() {
                assert!(outage < UNREADY_WITHIN, "{:?}", node.0.report());
            } else {
                let serving = seconds_since(serving_since);
                assert!(serving < READY_WITHIN, "{:?}", node.0.report());
                unready_after.get_or_insert(seconds_since(start));
            }
        }

        Outage {
            longest: longest_outage,
            unready_after,
        }
    }

    /// Waits until a request that is sent from now on has succeeded.
    async fn wait_for_a_new_success(&self) {
        let start = Instant::now();
        while self.log.borrow().newest_success_sent < start {
            assert!(
                seconds_since(start) < PATIENCE,
                "the requests do not recover"
            );
            sleep(seconds(1)).await;
        }
    }
}
