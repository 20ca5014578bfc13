//! Readiness agrees with what the requests of a service experience.

mod replicated;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use deadpool_redis::{Pool, PoolError, Runtime};
use health_redis::{DatabaseRole, RedisCheck};
use health_testkit::server::{PASSWORD, Server};
use health_testkit::traffic::{
    self, Backend, Cell, Client, ClientKind, DedicatedCheck, Event, Failure, Path, ServerKind,
    Setup, Subject, WithDedicatedCheck,
};
use redis::aio::{
    ConnectionLike, ConnectionManager, ConnectionManagerConfig, MultiplexedConnection,
};
use redis::{AsyncConnectionConfig, InfoDict, RedisError};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::replicated::{ClusterClient, SentinelPool};
use crate::{command, connection, connection_to, execute};

/// The client's default timeouts are shorter than a round trip of the slow path.
const SLOW_TIMEOUT: Option<Duration> = Some(Duration::from_secs(5));
const SLOW_LOGIN_TIMEOUT: Option<Duration> = Some(Duration::from_secs(10));
const MIB: usize = 1 << 20;

fn subjects() -> [Subject; 6] {
    [
        Subject::of::<Manager>(),
        Subject::of::<Deadpool>(),
        Subject::of::<WithDedicatedCheck<Deadpool>>(),
        Subject::of::<SentinelPool>(),
        Subject::of::<WithDedicatedCheck<SentinelPool>>(),
        Subject::of::<ClusterClient>(),
    ]
}

#[test]
#[ignore = "takes minutes; `cargo xtask soak` runs it"]
fn matrix_of_redis() {
    traffic::run_matrix(&subjects());
}

#[test]
fn the_matrix_covers_each_pair() {
    traffic::assert_pairs_are_covered(&subjects());
}

#[test]
fn readiness_agrees_with_requests_through_deadpool() {
    traffic::run_scaled(Subject::of::<Deadpool>());
}

struct Redis {
    server: Server,
    replica: Option<Server>,
    admin: Admin,
}

/// The arguments that give a server the service's user, `app`.
fn service_user() -> Vec<String> {
    let rules = format!("--user app on >{PASSWORD} ~* +@all");
    rules.split(' ').map(String::from).collect()
}

fn start_server() -> Server {
    Server::start(|directory, port| {
        let mut command = command(directory, port, &[]);
        command.args(service_user());
        command
    })
}

fn url(port: u16) -> String {
    format!("redis://app:{PASSWORD}@127.0.0.1:{port}")
}

/// Causes the events that happen within one server, as its default user.
struct Admin {
    connection: MultiplexedConnection,
    port: u16,
    /// A key that the server may store.
    key: &'static str,
    /// Another client, which writes during the event.
    writer: JoinSet<()>,
}

impl Admin {
    async fn connect(server: &Server, key: &'static str) -> Self {
        Self {
            connection: connection(server).await,
            port: server.port,
            key,
            writer: JoinSet::new(),
        }
    }

    async fn run(&mut self, words: &str) {
        let () = execute(&mut self.connection, words).await;
    }

    /// Sets `maxmemory` so that this much of it is free.
    async fn leave_room(&mut self, bytes: usize) {
        let info: InfoDict = execute(&mut self.connection, "INFO memory").await;
        let exempt: usize = info.get("mem_not_counted_for_evict").unwrap();
        let limit = info.get::<usize>("used_memory").unwrap() - exempt + bytes;
        self.run(&format!("CONFIG SET maxmemory {limit}")).await;
    }

    async fn send_oversized_value(&self) {
        let mut other = connection_to(self.port).await;
        let mut set = redis::cmd("SET");
        set.arg(self.key).arg(vec![0_u8; 12 * MIB]);
        let error = set.exec_async(&mut other).await.unwrap_err();
        assert_eq!(error.code(), Some("OOM"));
    }

    /// Stores the data that `event` needs.
    async fn prepare(&mut self, event: Event) {
        let bytes = match event {
            Event::FullMemory | Event::FullVolatileMemory => 40 * MIB,
            Event::OversizedValue | Event::RetriedValue => 90 * MIB,
            _ => return,
        };
        self.run(&format!("SETRANGE {} {bytes} x", self.key)).await;
    }

    async fn begin(&mut self, event: Event) {
        match event {
            Event::ChangedPassword => self.run("ACL SETUSER app resetpass >changed").await,
            Event::ConnectionLimit => self.run("CONFIG SET maxclients 1").await,
            Event::Lockout => {
                self.run("CONFIG SET maxclients 1").await;
                self.run("CLIENT KILL USER app").await;
            }
            Event::FullMemory => self.leave_room(MIB / 4).await,
            Event::FullVolatileMemory => {
                self.run("CONFIG SET maxmemory-policy volatile-lru").await;
                self.leave_room(MIB / 4).await;
            }
            Event::OversizedValue => {
                self.leave_room(8 * MIB).await;
                self.send_oversized_value().await;
            }
            Event::RetriedValue => {
                self.leave_room(3 * MIB).await;
                self.writer.spawn(retry_large_value(self.port, self.key));
            }
            Event::SmallValues => {
                self.leave_room(MIB / 16).await;
                self.writer.spawn(write_small_values(self.port, self.key));
            }
            _ => {}
        }
    }

    async fn end(&mut self, event: Event) {
        self.writer.shutdown().await;
        match event {
            Event::ChangedPassword => self.run(&format!("ACL SETUSER app >{PASSWORD}")).await,
            Event::ConnectionLimit | Event::Lockout => self.run("CONFIG SET maxclients 100").await,
            Event::FullMemory | Event::FullVolatileMemory | Event::SmallValues => {
                self.leave_room(1_024 * MIB).await;
            }
            Event::OversizedValue => self.send_oversized_value().await,
            _ => {}
        }
    }
}

/// Each run of a check finds a new refusal.
///
/// The server is over its limit while the value arrives. A debug build of the client would take so
/// long for it that the service's writes fail too, so this uses a plain socket.
async fn retry_large_value(port: u16, key: &str) {
    let mut set = format!("*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n$8000000\r\n", key.len());
    set += &"x".repeat(8_000_000);
    set += "\r\n";
    loop {
        let mut other = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        other.write_all(set.as_bytes()).await.unwrap();
        // The check's status shows whether this is a refusal.
        other.read_u8().await.unwrap();
        drop(other);
        sleep(Duration::from_millis(1_300)).await;
    }
}

/// Writes to new keys in the slot of `key`, with a pause after each refusal.
async fn write_small_values(port: u16, key: &str) {
    let mut other = connection_to(port).await;
    for number in 0..u64::MAX {
        let mut set = redis::cmd("SET");
        set.arg(format!("{{{key}}}:{number}")).arg(&[0_u8; 100]);
        if set.exec_async(&mut other).await.is_err() {
            sleep(Duration::from_millis(50)).await;
        }
    }
}

impl Backend for Redis {
    const KIND: ServerKind = ServerKind::Redis;

    type Check = RedisCheck;

    async fn start(cell: Cell) -> Self {
        let server = start_server();
        let mut backend = Self {
            admin: Admin::connect(&server, "old").await,
            server,
            replica: None,
        };

        backend.admin.prepare(cell.event).await;
        if cell.event == Event::Failover {
            let replica = backend.replica.insert(start_server());
            let follow = format!("REPLICAOF 127.0.0.1 {}", backend.server.port);
            let () = execute(&mut connection(replica).await, &follow).await;
        }
        backend
    }

    fn port(&self) -> u16 {
        self.server.port
    }

    fn servers(&mut self) -> &mut [Server] {
        std::slice::from_mut(&mut self.server)
    }

    async fn begin(&mut self, event: Event) {
        match event {
            // This kills the primary.
            Event::Failover => self.server = self.replica.take().unwrap(),
            _ => self.admin.begin(event).await,
        }
    }

    async fn end(&mut self, event: Event) {
        match event {
            Event::Failover => {
                let () = execute(&mut connection(&self.server).await, "REPLICAOF NO ONE").await;
            }
            _ => self.admin.end(event).await,
        }
    }

    fn stop(self) {
        drop(self.server);
    }

    fn set_progress_timeout(check: RedisCheck, timeout: Duration) -> RedisCheck {
        check.progress_timeout(timeout)
    }
}

impl DedicatedCheck for Redis {
    fn dedicated_check(Setup { port, .. }: Setup) -> RedisCheck {
        let check = RedisCheck::connect(&url(port)).unwrap();
        check.expect_role(DatabaseRole::Primary)
    }
}

/// Stores an order under a new key, and a session that expires.
async fn store_order(
    connection: &mut impl ConnectionLike,
    event: Event,
    work: Duration,
) -> Result<(), Failure> {
    static ORDERS: AtomicU64 = AtomicU64::new(0);
    let order = ORDERS.fetch_add(1, Ordering::Relaxed);
    // In a cluster, the braces put both keys into one slot.
    let session = format!("{{{}}}", order % 16);
    let key = format!("{session}:order:{order}");
    let size = match event {
        Event::FullMemory | Event::FullVolatileMemory => MIB / 4,
        _ => 100,
    };

    sleep(work).await;
    let mut writes = redis::pipe();
    writes.set(key, vec![0_u8; size]).set_ex(session, 1, 60);
    let result = writes.exec_async(connection).await;
    result.map_err(|error| failure(&error))
}

fn failure(error: &RedisError) -> Failure {
    if error.is_timeout() {
        Failure::Timeout
    } else {
        Failure::Error
    }
}

#[derive(Clone)]
struct Manager(ConnectionManager, Event);

impl Client for Manager {
    const NAME: &'static str = "manager";
    const KIND: ClientKind = ClientKind::Multiplexed;

    type Backend = Redis;
    type Connection = ConnectionManager;

    async fn connect(Setup { port, cell, .. }: Setup) -> Self {
        let mut config = ConnectionManagerConfig::new();
        if cell.path == Path::Slow {
            config = config
                .set_connection_timeout(SLOW_TIMEOUT)
                .set_response_timeout(SLOW_TIMEOUT);
        }
        let client = redis::Client::open(url(port)).unwrap();
        let manager = ConnectionManager::new_with_config(client, config).await;
        Self(manager.unwrap(), cell.event)
    }

    fn check(&self) -> RedisCheck {
        RedisCheck::new(self.0.clone()).expect_role(DatabaseRole::Primary)
    }

    async fn acquire(&self) -> Result<ConnectionManager, Failure> {
        Ok(self.0.clone())
    }

    async fn write(
        &self,
        connection: &mut Self::Connection,
        work: Duration,
    ) -> Result<(), Failure> {
        store_order(connection, self.1, work).await
    }
}

#[derive(Clone)]
struct Deadpool(Pool, Event);

impl Client for Deadpool {
    const NAME: &'static str = "deadpool";
    const KIND: ClientKind = ClientKind::Pool;

    type Backend = Redis;
    type Connection = deadpool_redis::Connection;

    async fn connect(Setup { port, cell, .. }: Setup) -> Self {
        let mut config = AsyncConnectionConfig::new();
        if cell.path == Path::Slow {
            config = config
                .set_connection_timeout(SLOW_TIMEOUT)
                .set_response_timeout(SLOW_TIMEOUT);
        }
        if cell.path == Path::SlowLogin {
            config = config
                .set_connection_timeout(SLOW_LOGIN_TIMEOUT)
                .set_response_timeout(SLOW_LOGIN_TIMEOUT);
        }
        let manager = deadpool_redis::Manager::new_with_config(url(port), config).unwrap();
        let pool = Pool::builder(manager).max_size(cell.pool_size() as usize);
        Self(pool.runtime(Runtime::Tokio1).build().unwrap(), cell.event)
    }

    fn check(&self) -> RedisCheck {
        RedisCheck::new(self.0.clone()).expect_role(DatabaseRole::Primary)
    }

    async fn acquire(&self) -> Result<Self::Connection, Failure> {
        self.0.get().await.map_err(|error| match error {
            PoolError::Backend(error) => failure(&error),
            _ => Failure::Error,
        })
    }

    async fn write(
        &self,
        connection: &mut Self::Connection,
        work: Duration,
    ) -> Result<(), Failure> {
        store_order(connection, self.1, work).await
    }
}
