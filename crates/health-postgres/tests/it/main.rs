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

mod check;
mod conformance;
mod connection;
mod lag;
mod slots;
mod store;
mod tls;

use health_postgres::{ConnectionSource, PostgresCheck};
use health_testkit::postgres::address;
use sqlx::postgres::{PgPool, PgPoolOptions};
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

/// A pool of each kind.
fn pools(address: &str, size: u8) -> [ConnectionSource; 2] {
    [
        deadpool(address, size.into()).into(),
        sqlx(address, size.into()).into(),
    ]
}

async fn run(client: &Client, sql: &str) {
    client.batch_execute(sql).await.unwrap();
}
