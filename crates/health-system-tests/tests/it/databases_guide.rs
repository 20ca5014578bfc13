//! Runs the code of `docs/databases.md` by which a pool replaces silent connections.

use futures_util::future::join_all;
use health_testkit::postgres;
use health_testkit::proxy::Proxy;
use sqlx::PgPool;

include!(concat!(env!("OUT_DIR"), "/after_release.rs"));

const POOL_SIZE: usize = 10;

/// Silences all connections but one while requests use them. Returns how many requests then succeed
/// at the same time.
async fn capacity_after_failover(options: PgPoolOptions, server_port: u16) -> usize {
    let (proxy, port) = Proxy::start(server_port, Duration::ZERO);
    let pool = options
        .connect_lazy(&postgres::address("app", port))
        .unwrap();
    let connections = join_all((1..POOL_SIZE).map(|_| pool.acquire())).await;
    proxy.blackhole_existing();
    let give_up = connections.into_iter().map(async |connection| {
        let mut connection = connection.unwrap();
        let query = sqlx::query("SELECT 1").execute(&mut *connection);
        timeout(Duration::from_secs(1), query).await.unwrap_err();
    });
    join_all(give_up).await;
    // A request waits 30 s for its connection, and keeps it until all requests have ended.
    let served = join_all((0..POOL_SIZE).map(|_| request(&pool))).await;
    served.iter().flatten().count()
}

async fn request(pool: &PgPool) -> sqlx::Result<impl Sized> {
    let mut connection = pool.acquire().await?;
    sqlx::query("SELECT 1").execute(&mut *connection).await?;
    Ok(connection)
}

#[tokio::test]
async fn only_a_pool_that_pings_with_a_timeout_recovers_from_a_failover() {
    let server = postgres::start().await;
    let capacities = tokio::join!(
        capacity_after_failover(PgPoolOptions::new(), server.port),
        capacity_after_failover(pool_options(), server.port),
    );
    assert_eq!(capacities, (1, POOL_SIZE));
    postgres::end(server);
}
