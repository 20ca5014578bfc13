//! Runs the custom check of `docs/checks.md`, whose query has a parameter, behind a lock on a real
//! PostgreSQL. `docs/databases.md` has the same query.

use std::time::Duration;

use health_core::CheckExt;
use health_testkit::postgres;
use sqlx::postgres::PgPoolOptions;
use sqlx::{Executor, PgPool, Row};

include!(concat!(env!("OUT_DIR"), "/watch_orders.rs"));

const POOL_SIZE: u32 = 3;

fn pool(port: u16, size: u32) -> PgPool {
    let options = PgPoolOptions::new().max_connections(size);
    let options = options.acquire_timeout(Duration::from_secs(5));
    options
        .connect_lazy(&postgres::address("app", port))
        .unwrap()
}

/// Registers the guide's check without its limit on the server.
fn watch_without_limit(health: &Health, pool: PgPool) -> Result<(), Error> {
    let check = check_fn_with_state("orders", pool, |pool| async move {
        sqlx::query(COUNT).bind("waiting").fetch_one(&pool).await?;
        Ok(())
    });
    health.register(check.timeout(Duration::from_secs(1)))
}

/// Lets the check fail more often than `service` has connections. Returns its node, and whether a
/// request succeeds then.
async fn run_behind_lock(
    service: &PgPool,
    watch: impl FnOnce(&Health) -> Result<(), Error>,
) -> (Health, bool) {
    let health = Health::new();
    watch(&health).unwrap();
    health.start().unwrap();
    for _ in 0..=POOL_SIZE {
        assert!(!health.run_now("orders").await.unwrap().is_healthy());
    }
    (health, service.execute("SELECT 1").await.is_ok())
}

#[tokio::test]
async fn a_locked_table_uses_up_the_pool_only_without_a_limit_or_a_separate_pool() {
    let server = postgres::start().await;
    let migration = postgres::client(server.port).await;
    for sql in [
        "CREATE TABLE orders (state text)",
        "BEGIN; LOCK TABLE orders",
    ] {
        migration.batch_execute(sql).await.unwrap();
    }
    let pools = [(); 3].map(|()| pool(server.port, POOL_SIZE));
    let separate_pool = pool(server.port, 1);
    let (guide, separate, unlimited) = tokio::join!(
        run_behind_lock(&pools[0], |health| watch_orders(health, pools[0].clone())),
        run_behind_lock(&pools[1], |health| watch_without_limit(
            health,
            separate_pool
        )),
        run_behind_lock(&pools[2], |health| watch_without_limit(
            health,
            pools[2].clone()
        )),
    );
    assert_eq!((guide.1, separate.1, unlimited.1), (true, true, false));

    migration.batch_execute("COMMIT").await.unwrap();
    let health = guide.0;
    // The first call may share a run that began behind the lock.
    health.run_now("orders").await.unwrap();
    assert!(health.run_now("orders").await.unwrap().is_healthy());
    health.stop().await;
    // The limit does not outlive the query.
    let connections = (0..POOL_SIZE).map(|_| pools[0].acquire());
    for connection in futures_util::future::join_all(connections).await {
        let limit = connection
            .unwrap()
            .fetch_one("SHOW statement_timeout")
            .await;
        assert_eq!(limit.unwrap().get::<&str, _>(0), "0");
    }
    postgres::end(server);
}
