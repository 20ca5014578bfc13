//! Readiness agrees with the requests that go through a pool.

use std::time::Duration;

use health_core::Registration;
use health_postgres::PostgresCheck;
use health_testkit::postgres::{address, admin};
use health_testkit::server::Server;
use health_testkit::traffic::{self, POOL_SIZE, PoolUnderTest, seconds};
use sqlx::pool::PoolConnection;
use sqlx::postgres::{PgPool, PgPoolOptions, Postgres};

use crate::{deadpool, run, start_without_password};

#[test]
fn readiness_agrees_with_requests_through_sqlx() {
    traffic::run::<Sqlx>();
}

#[test]
fn readiness_agrees_with_requests_through_deadpool() {
    traffic::run::<Deadpool>();
}

async fn refuse_logins(port: u16) -> impl Future<Output = ()> {
    let admin = admin(port).await;
    run(&admin, "ALTER ROLE app CONNECTION LIMIT 0").await;
    let terminate = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'";
    run(&admin, terminate).await;
    async move { run(&admin, "ALTER ROLE app CONNECTION LIMIT -1").await }
}

#[derive(Clone)]
struct Sqlx(PgPool);

impl PoolUnderTest for Sqlx {
    type Connection = PoolConnection<Postgres>;

    async fn start_server() -> Server {
        start_without_password().await
    }

    async fn refuse_logins(port: u16) -> impl Future<Output = ()> {
        refuse_logins(port).await
    }

    fn new(port: u16) -> Self {
        let options = PgPoolOptions::new()
            .max_connections(POOL_SIZE)
            .acquire_timeout(seconds(30));
        Self(options.connect_lazy(&address("app", port)).unwrap())
    }

    fn check(&self, progress_timeout: Duration) -> Registration {
        let check = PostgresCheck::new(self.0.clone());
        check.progress_timeout(progress_timeout).into()
    }

    async fn acquire(&self) -> Option<Self::Connection> {
        self.0.acquire().await.ok()
    }

    async fn query(connection: &mut Self::Connection) -> bool {
        let query = sqlx::raw_sql("SELECT 2");
        query.execute(&mut **connection).await.is_ok()
    }
}

#[derive(Clone)]
struct Deadpool(deadpool_postgres::Pool);

impl PoolUnderTest for Deadpool {
    type Connection = deadpool_postgres::Object;

    async fn start_server() -> Server {
        start_without_password().await
    }

    async fn refuse_logins(port: u16) -> impl Future<Output = ()> {
        refuse_logins(port).await
    }

    fn new(port: u16) -> Self {
        Self(deadpool(&address("app", port), POOL_SIZE as usize))
    }

    fn check(&self, progress_timeout: Duration) -> Registration {
        let check = PostgresCheck::new(self.0.clone());
        check.progress_timeout(progress_timeout).into()
    }

    async fn acquire(&self) -> Option<Self::Connection> {
        self.0.get().await.ok()
    }

    async fn query(connection: &mut Self::Connection) -> bool {
        connection.batch_execute("SELECT 2").await.is_ok()
    }
}
