//! A pool of the service without a free connection, and one whose connections hang.

use std::time::Duration;

use health_core::{CheckExt, CheckState, CheckStatus, model::Cause};
use health_mysql::MysqlCheck;
use health_mysql::lag::write_position;
use mysql_async::prelude::Queryable;

use crate::check::{SHORT, connect, pool, pooled, sqlx, sqlx08};
use health_testkit::assertions::{assert_failed_with, failed_with};
use health_testkit::harness::{Monitored, WAIT_LIMIT, result};
use health_testkit::mysql::{self, address};
use health_testkit::outage::{
    full_pools_survive_rejected_logins, only_an_outage_fails_full_pools, suspend_until_timeout,
};
use health_testkit::proxy::Proxy;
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
    // A pool that has never served the check is not busy.
    let state = check.run_until(EXHAUSTED, |state| failed_with(state, EXHAUSTED));
    assert_eq!(state.await.cause(), Cause::Timeout);
    drop(taken);
    check.run_until("the pool", CheckState::is_healthy).await;
    pool.disconnect().await.unwrap();
    closed(check).await;

    let pool = sqlx(&address, 1);
    let check = watch(MysqlCheck::new(pool.clone()));
    check.run_until("a response", CheckState::is_healthy).await;
    let taken = pool.acquire().await.unwrap();
    let words = "mysql responds, but the pool has no free connection";
    check
        .run_until(words, |state| state.message() == words)
        .await;
    drop(taken);
    check.run_until("the pool", CheckState::is_healthy).await;
    pool.close().await;
    closed(check).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_pool_is_degraded_until_the_server_fails() {
    let mut server = mysql::start().await;
    let mut admin = mysql::admin(server.port).await;
    admin
        .query_drop("SET GLOBAL max_connections = 50")
        .await
        .unwrap();
    let address = address("app", server.port);
    let (native, new, old) = (pool(&address, 1), sqlx(&address, 1), sqlx08(&address, 1));
    let checks = [
        MysqlCheck::new(native.clone()).into(),
        MysqlCheck::new(new.clone()).into(),
        MysqlCheck::new(old.clone()).into(),
    ];
    let fill = async {
        (
            native.get_conn().await.unwrap(),
            new.acquire().await.unwrap(),
            old.acquire().await.unwrap(),
        )
    };
    only_an_outage_fails_full_pools(&mut server, checks, fill, async {
        mysql::refuse_further_logins(&mut admin).await;
        // A pool without any connection serves no request.
        for empty in pooled(&address, 1) {
            let state = result(empty).await;
            assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_pool_survives_a_changed_password_and_a_new_pool_names_it() {
    const REFUSAL: &str = "Access denied";
    let server = mysql::start().await;
    let mut admin = mysql::admin(server.port).await;
    let more_connections = admin.query_drop("SET GLOBAL max_connections = 50");
    more_connections.await.unwrap();
    let address = address("app", server.port);
    let native = pool(&address, 1);
    let new = sqlx(&address, 1);
    let old = sqlx08(&address, 1);
    let checks = [
        MysqlCheck::new(native.clone()).into(),
        MysqlCheck::new(new.clone()).into(),
        MysqlCheck::new(old.clone()).into(),
    ];
    let fill = async {
        (
            native.get_conn().await.unwrap(),
            new.acquire().await.unwrap(),
            old.acquire().await.unwrap(),
        )
    };
    let change = admin.query_drop("ALTER USER app@'%' IDENTIFIED BY 'rotated'");
    let change = async { change.await.unwrap() };
    full_pools_survive_rejected_logins(checks, fill, change, REFUSAL).await;
    for empty in pooled(&address, 1) {
        assert_failed_with(&*result(empty).await, REFUSAL);
    }
    mysql::end(server);
}

#[tokio::test]
async fn checks_log_out_before_they_close_a_connection() {
    let server = mysql::start().await;
    let mut admin = mysql::admin(server.port).await;
    admin.query_drop("SET GLOBAL read_only = 1").await.unwrap();
    let renewed = Monitored::start(connect(server.port));
    assert!(renewed.run_now().await.is_healthy());
    assert!(renewed.run_after_a_minute().await.is_healthy());
    renewed.stop().await;
    // A connection to a read-only server is closed, so that the next one follows a failover.
    for check in pooled(&address("app", server.port), 1) {
        let check = Monitored::start(check.expect_writable());
        assert_failed_with(&*check.run_now().await, "read_only is on");
        check.stop().await;
    }
    let open = "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'app'";
    let closed = async {
        while admin.query_first(open).await.unwrap() != Some(0) {
            tokio::time::sleep(SHORT / 10).await;
        }
    };
    tokio::time::timeout(WAIT_LIMIT, closed).await.unwrap();
    let log = server.log();
    assert!(!log.contains("user: 'app'"), "{log}");
    mysql::end(server);
}

async fn closed(check: Monitored) {
    let state = check.run_now().await;
    assert_failed_with(&state, "the pool is closed");
    assert_eq!(state.cause(), Cause::Reported);
    check.stop().await;
}

/// A connection on which a check got no answer does not go back to the pool of the service.
pub(super) async fn suspended(server: &Server) {
    let address = address("app", server.port);
    let pool = pool(&address, 1);
    let check = watch(MysqlCheck::new(pool.clone()));
    unanswered(server, &check).await;
    server.resume();
    check.run_until("recovery", CheckState::is_healthy).await;
    let mut connection = pool.get_conn().await.unwrap();
    let two: Option<u8> = connection.query_first("SELECT 2").await.unwrap();
    assert_eq!(two, Some(2));
    check.stop().await;

    let sqlx = sqlx(&address, 1);
    let check = watch(MysqlCheck::new(sqlx.clone()));
    // The pool's size would include the login of a ping.
    let id =
        || ::sqlx::query_scalar::<_, String>("SELECT CONCAT(CONNECTION_ID())").fetch_one(&sqlx);
    let first = id().await.unwrap();
    // A run that begins while the pool still tests the connection sends no query on it.
    let replaced = async {
        while id().await.unwrap() == first {
            unanswered(server, &check).await;
            server.resume();
        }
    };
    tokio::time::timeout(WAIT_LIMIT, replaced).await.unwrap();
    let two: i32 = ::sqlx::query_scalar("SELECT 2")
        .fetch_one(&sqlx)
        .await
        .unwrap();
    assert_eq!(two, 2);
    check.run_until("recovery", CheckState::is_healthy).await;
    check.stop().await;
}

/// Suspends the server during a query, and until the next run has found the pool empty.
async fn unanswered(server: &Server, check: &Monitored) {
    // At first that is the login outside of the pool, and then the pool's own.
    let words = "did not accept the connection in time";
    suspend_until_timeout(server, check, words).await;
    let state = check
        .run_until(words, |state| failed_with(state, words))
        .await;
    assert_eq!(state.cause(), Cause::Timeout);
}

#[tokio::test]
async fn write_position_only_waits_for_a_busy_pool() {
    let server = mysql::start().await;
    let (proxy, port) = Proxy::start(server.port, Duration::ZERO);
    let pool = sqlx(&address("app", port), 1);
    let taken = pool.acquire().await.unwrap();
    let request = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        drop(taken);
    };
    let (position, ()) = tokio::join!(write_position(pool.clone()), request);
    position.unwrap();
    assert_eq!(proxy.accepted(), 1);
}
