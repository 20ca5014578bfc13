//! PostgreSQL: real servers, a real standby, real pools.
#![allow(
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::disallowed_methods,
    reason = "tests read the real clock for their deadlines"
)]

mod acting;
mod alerts;
mod check;
mod conformance;
mod connection;
mod divergence;
mod failover;
mod input;
mod lag;
mod locks;
mod logins;
mod pooler;
mod situations;
mod slots;
mod store;
mod switchover;
mod synchronous;
mod tls;
mod traffic;
mod warnings;

use std::time::Duration;

use health_postgres::{ConnectionSource, PostgresCheck, PostgresStore};
use health_testkit::harness::WAIT_LIMIT;
use health_testkit::postgres::{self, address};
use health_testkit::server::Server;
use sqlx::postgres::{PgPool, PgPoolOptions};
use tokio::time::{sleep, timeout};
use tokio_postgres::{Client, NoTls};

fn connect(port: u16) -> PostgresCheck {
    PostgresCheck::connect(&address("app", port)).unwrap()
}

fn deadpool(address: &str, size: usize) -> deadpool_postgres::Pool {
    let manager = deadpool_postgres::Manager::new(address.parse().unwrap(), NoTls);
    let pool = deadpool_postgres::Pool::builder(manager).max_size(size);
    pool.build().unwrap()
}

fn sqlx(address: &str, size: u32) -> PgPool {
    let pool = PgPoolOptions::new().max_connections(size);
    // Otherwise the pool notices a server that hangs before the query does.
    let pool = pool.test_before_acquire(false);
    pool.connect_lazy(address).unwrap()
}

fn sqlx08(address: &str, size: u32) -> sqlx08::PgPool {
    let pool = sqlx08::postgres::PgPoolOptions::new().max_connections(size);
    pool.test_before_acquire(false)
        .connect_lazy(address)
        .unwrap()
}

/// Starts a server that asks for no password. Hashing one takes sqlx so long in a debug build that
/// a few logins can outlast the timeout of a check.
async fn start_without_password() -> Server {
    let server = postgres::start().await;
    let rules = server.directory().join("data/pg_hba.conf");
    std::fs::write(rules, "host all all 127.0.0.1/32 trust").unwrap();
    let admin = postgres::admin(server.port).await;
    run(&admin, "SELECT pg_reload_conf()").await;
    server
}

/// A pool of each kind.
fn pools(address: &str, size: u8) -> [ConnectionSource; 3] {
    [
        deadpool(address, size.into()).into(),
        sqlx(address, size.into()).into(),
        sqlx08(address, size.into()).into(),
    ]
}

/// A store of each kind, each with a separate cluster.
fn stores(address: &str) -> [PostgresStore; 3] {
    named_stores(address, ["address", "deadpool", "sqlx"])
}

fn named_stores(address: &str, [first, second, third]: [&str; 3]) -> [PostgresStore; 3] {
    [
        PostgresStore::connect(address, first).unwrap(),
        PostgresStore::new(deadpool(address, 1), second),
        PostgresStore::new(sqlx(address, 1), third),
    ]
}

/// How often each of [`stores`] logs in to open one connection.
const LOGINS: [usize; 3] = [1, 1, 2];

/// The timeout of a call with a lease of 300 ms.
const SHORT: Duration = Duration::from_millis(75);

/// Repeats a call until it returns a value. Each attempt is dropped after [`SHORT`].
async fn retry<T>(call: impl AsyncFn() -> Option<T>) -> T {
    let attempts = async {
        loop {
            if let Ok(Some(value)) = timeout(SHORT, call()).await {
                return value;
            }
            sleep(SHORT).await;
        }
    };
    timeout(WAIT_LIMIT, attempts).await.unwrap()
}

/// Changes a setting of the server. It takes effect a moment later.
async fn set(admin: &Client, name: &str, value: &str) {
    run(admin, &format!("ALTER SYSTEM SET {name} = '{value}'")).await;
    run(admin, "SELECT pg_reload_conf()").await;
}

async fn run(client: &Client, sql: &str) {
    client.batch_execute(sql).await.unwrap();
}
