//! A pool of the service without a free connection, and one whose connections hang.

use health_core::{CheckExt, CheckState, model::Cause};
use health_mysql::MysqlCheck;
use mysql_async::prelude::Queryable;

use crate::check::{SHORT, pool, sqlx};
use health_testkit::assertions::{assert_failed_with, failed_with};
use health_testkit::harness::Monitored;
use health_testkit::mysql::address;
use health_testkit::outage::suspend_until_timeout;
use health_testkit::server::Server;

const EXHAUSTED: &str = "no free connection in the pool";

fn watch(check: MysqlCheck) -> Monitored {
    Monitored::start(check.timeout(SHORT).thresholds(1, 1))
}

pub(super) async fn exhausted_and_closed(server: &Server) {
    let address = address("app", server.port);
    let pool = pool(&address, 1);
    let taken = pool.get_conn().await.unwrap();
    let check = watch(MysqlCheck::new(pool.clone()));
    exhausted(&check).await;
    drop(taken);
    check.run_until("the pool", CheckState::healthy).await;
    pool.disconnect().await.unwrap();
    closed(check).await;

    let pool = sqlx(&address, 1);
    let taken = pool.acquire().await.unwrap();
    let check = watch(MysqlCheck::new(pool.clone()));
    exhausted(&check).await;
    drop(taken);
    check.run_until("the pool", CheckState::healthy).await;
    pool.close().await;
    closed(check).await;
}

async fn exhausted(check: &Monitored) {
    let state = check.run_until(EXHAUSTED, |state| failed_with(state, EXHAUSTED));
    assert_eq!(state.await.cause, Cause::Timeout);
}

async fn closed(check: Monitored) {
    let state = check.run_now().await;
    assert_failed_with(&state, "the pool is closed");
    assert_eq!(state.cause, Cause::Reported);
    check.stop().await;
}

/// A connection on which a check got no answer does not go back to the pool of the service.
pub(super) async fn suspended(server: &Server) {
    let address = address("app", server.port);
    let pool = pool(&address, 1);
    let check = watch(MysqlCheck::new(pool.clone()));
    // `mysql_async` does not report whether it is connecting.
    unanswered(server, &check, EXHAUSTED).await;
    server.resume();
    check.run_until("recovery", CheckState::healthy).await;
    let mut connection = pool.get_conn().await.unwrap();
    let two: Option<u8> = connection.query_first("SELECT 2").await.unwrap();
    assert_eq!(two, Some(2));
    check.stop().await;

    let sqlx = sqlx(&address, 1);
    let check = watch(MysqlCheck::new(sqlx.clone()));
    unanswered(server, &check, "accepted no connection in time").await;
    assert_eq!(sqlx.size(), 0);
    server.resume();
    let two: i32 = ::sqlx::query_scalar("SELECT 2")
        .fetch_one(&sqlx)
        .await
        .unwrap();
    assert_eq!(two, 2);
    check.run_until("recovery", CheckState::healthy).await;
    check.stop().await;
}

/// Suspends the server during a query, and until the next run reports `words`.
async fn unanswered(server: &Server, check: &Monitored, words: &str) {
    suspend_until_timeout(server, check, "did not answer the query in time").await;
    let state = check
        .run_until(words, |state| failed_with(state, words))
        .await;
    assert_eq!(state.cause, Cause::Timeout);
}
