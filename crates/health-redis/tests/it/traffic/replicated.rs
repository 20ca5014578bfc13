//! The clients of Sentinel and of Cluster in the matrix.
//!
//! These servers announce their own addresses, so no link stands between them and the service. A
//! black hole suspends them, and a failover takes as long as they need to promote a replica.

use std::time::Duration;

use deadpool_redis::sentinel::{self, Pool, SentinelNodeConnectionInfo, SentinelServerType};
use deadpool_redis::{PoolError, RedisConnectionInfo, Runtime};
use health_redis::{DatabaseRole, RedisCheck};
use health_testkit::server::{PASSWORD, Server};
use health_testkit::traffic::{
    Backend, Cell, Client, ClientKind, DedicatedCheck, Event, Failure, ServerKind, Setup,
};
use redis::cluster_async::ClusterConnection;
use redis::sentinel::SentinelClient;

use super::{Admin, failure, service_user, store_order, url};
use crate::topology::{self, SERVICE, SentinelSet, wait_for};

/// Primaries, of which the last has a replica.
struct Shards {
    primaries: Vec<Server>,
    admins: Vec<Admin>,
    replica: Server,
}

impl Shards {
    /// Each primary may store its entry of `keys`.
    async fn new(
        primaries: Vec<Server>,
        keys: &[&'static str],
        replica: Server,
        event: Event,
    ) -> Self {
        let mut admins = Vec::new();
        for (primary, key) in primaries.iter().zip(keys) {
            let admin = admins.push_mut(Admin::connect(primary, key).await);
            admin.prepare(event).await;
        }
        Self {
            primaries,
            admins,
            replica,
        }
    }

    async fn begin(&mut self, event: Event) {
        match event {
            Event::BlackHole => self.primaries.iter().for_each(Server::suspend),
            // This kills the primary.
            Event::Failover => drop(self.primaries.pop()),
            _ => {
                for admin in &mut self.admins {
                    admin.begin(event).await;
                }
            }
        }
    }

    async fn end(&mut self, event: Event) {
        match event {
            Event::BlackHole => self.primaries.iter().for_each(Server::resume),
            Event::Failover => wait_for(&self.replica, "INFO replication", "role:master").await,
            _ => {
                for admin in &mut self.admins {
                    admin.end(event).await;
                }
            }
        }
    }
}

pub(super) struct Sentinel {
    shards: Shards,
    sentinel: Server,
}

impl Backend for Sentinel {
    const KIND: ServerKind = ServerKind::Sentinel;

    type Check = RedisCheck;

    async fn start(cell: Cell) -> Self {
        let set = SentinelSet::start(service_user).await;
        // The primary stays away for less than an hour in the other events.
        let seconds = if cell.event == Event::Failover {
            20
        } else {
            3_600
        };
        set.fail_over_after(Duration::from_secs(seconds)).await;
        Self {
            shards: Shards::new(vec![set.primary], &["old"], set.replica, cell.event).await,
            sentinel: set.sentinel,
        }
    }

    fn port(&self) -> u16 {
        self.sentinel.port
    }

    fn servers(&mut self) -> &mut [Server] {
        &mut self.shards.primaries
    }

    async fn begin(&mut self, event: Event) {
        self.shards.begin(event).await;
    }

    async fn end(&mut self, event: Event) {
        self.shards.end(event).await;
    }

    fn stop(self) {
        drop(self.shards);
    }

    fn set_progress_timeout(check: RedisCheck, timeout: Duration) -> RedisCheck {
        check.progress_timeout(timeout)
    }
}

fn sentinels(port: u16) -> Vec<String> {
    vec![format!("redis://127.0.0.1:{port}")]
}

/// How the service logs in to the server that the sentinel names.
fn login() -> SentinelNodeConnectionInfo {
    SentinelNodeConnectionInfo {
        tls_mode: None,
        redis_connection_info: Some(RedisConnectionInfo {
            username: Some("app".to_owned()),
            password: Some(PASSWORD.to_owned()),
            ..RedisConnectionInfo::default()
        }),
    }
}

impl DedicatedCheck for Sentinel {
    fn dedicated_check(Setup { port, .. }: Setup) -> RedisCheck {
        let login = Some(login().into());
        let primary = SentinelServerType::Master.into();
        let client = SentinelClient::build(sentinels(port), SERVICE.to_owned(), login, primary);
        RedisCheck::new(client.unwrap()).expect_role(DatabaseRole::Primary)
    }
}

#[derive(Clone)]
pub(super) struct SentinelPool(Pool, Event);

impl Client for SentinelPool {
    const NAME: &'static str = "deadpool";
    const KIND: ClientKind = ClientKind::Pool;

    type Backend = Sentinel;
    type Connection = sentinel::Connection;

    async fn connect(Setup { port, cell, .. }: Setup) -> Self {
        let primary = SentinelServerType::Master;
        let manager =
            sentinel::Manager::new(sentinels(port), SERVICE.into(), Some(login()), primary);
        let pool = Pool::builder(manager.unwrap()).max_size(cell.pool_size() as usize);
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

pub(super) struct Cluster {
    shards: Shards,
    seed: u16,
}

/// The service's user, and the default time after which the cluster gives up on a node.
fn cluster_arguments() -> Vec<String> {
    let mut arguments = service_user();
    arguments.extend(["--cluster-node-timeout", "15000"].map(String::from));
    arguments
}

impl Backend for Cluster {
    const KIND: ServerKind = ServerKind::Cluster;

    type Check = RedisCheck;

    async fn start(cell: Cell) -> Self {
        let mut cluster = topology::Cluster::start(cluster_arguments).await;
        cluster.add_replica(2, cluster_arguments()).await;
        let mut nodes = cluster.nodes;
        let replica = nodes.pop().unwrap();
        Self {
            seed: nodes.first().unwrap().port,
            shards: Shards::new(nodes, &["b", "c", "a"], replica, cell.event).await,
        }
    }

    fn port(&self) -> u16 {
        self.seed
    }

    fn servers(&mut self) -> &mut [Server] {
        &mut self.shards.primaries
    }

    async fn begin(&mut self, event: Event) {
        self.shards.begin(event).await;
    }

    async fn end(&mut self, event: Event) {
        self.shards.end(event).await;
    }

    fn stop(self) {
        drop(self.shards);
    }

    fn set_progress_timeout(check: RedisCheck, timeout: Duration) -> RedisCheck {
        check.progress_timeout(timeout)
    }
}

#[derive(Clone)]
pub(super) struct ClusterClient(ClusterConnection, Event);

impl Client for ClusterClient {
    const NAME: &'static str = "connection";
    const KIND: ClientKind = ClientKind::Multiplexed;

    type Backend = Cluster;
    type Connection = ClusterConnection;

    async fn connect(Setup { port, cell, .. }: Setup) -> Self {
        let client = redis::cluster::ClusterClient::new([url(port)]).unwrap();
        Self(client.get_async_connection().await.unwrap(), cell.event)
    }

    fn check(&self) -> RedisCheck {
        RedisCheck::new(self.0.clone()).expect_role(DatabaseRole::Primary)
    }

    async fn acquire(&self) -> Result<ClusterConnection, Failure> {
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
