//! Readiness agrees with the requests that go through a pool.

use std::time::Duration;

use deadpool_redis::{Config, Connection, Pool, PoolConfig, Runtime};
use health_core::Registration;
use health_redis::RedisCheck;
use health_testkit::server::Server;
use health_testkit::traffic::{self, POOL_SIZE, PoolUnderTest};

use crate::{execute, start};

#[test]
fn readiness_agrees_with_requests_through_deadpool() {
    traffic::run::<Deadpool>();
}

#[derive(Clone)]
struct Deadpool(Pool);

impl PoolUnderTest for Deadpool {
    type Connection = Connection;

    async fn start_server() -> Server {
        start(&[])
    }

    async fn refuse_logins(port: u16) -> impl Future<Output = ()> {
        let mut admin = crate::connection_to(port).await;
        let () = execute(&mut admin, "CONFIG SET maxclients 1").await;
        let () = execute(&mut admin, "CLIENT KILL TYPE normal").await;
        async move { execute(&mut admin, "CONFIG SET maxclients 100").await }
    }

    fn new(port: u16) -> Self {
        let mut config = Config::from_url(format!("redis://127.0.0.1:{port}"));
        config.pool = Some(PoolConfig::new(POOL_SIZE as usize));
        Self(config.create_pool(Some(Runtime::Tokio1)).unwrap())
    }

    fn check(&self, progress_timeout: Duration) -> Registration {
        let check = RedisCheck::new(self.0.clone());
        check.progress_timeout(progress_timeout).into()
    }

    async fn acquire(&self) -> Option<Connection> {
        self.0.get().await.ok()
    }

    async fn query(connection: &mut Connection) -> bool {
        redis::cmd("DBSIZE").exec_async(connection).await.is_ok()
    }
}
