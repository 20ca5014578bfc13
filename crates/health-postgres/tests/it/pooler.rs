//! A pooler rejects logins with errors of its own, also while the server behind it is down.

use std::time::Duration;

use futures_util::future::join_all;
use health_core::{CheckExt, CheckState, CheckStatus};
use health_postgres::PostgresCheck;
use health_testkit::harness::Monitored;
use health_testkit::postgres::{self, address, start_pooler};
use health_testkit::server::Server;
use health_testkit::warnings::rejected_logins_only_degrade;

use crate::warnings::pools_survive;
use crate::{connect, deadpool, run, sqlx, start_without_password};

/// Rejects new clients with the SQLSTATE that `PgBouncer` also uses at its limits.
const DISABLE: &str = "DISABLE service";
const DISABLED: &str = "is disabled";

async fn command(pooler: &Server, command: &str) {
    let console = format!("postgres://app@127.0.0.1:{}/pgbouncer", pooler.port);
    run(&postgres::open(&console).await.unwrap(), command).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_error_only_degrades_full_pools_that_respond() {
    let server = start_without_password().await;
    let pooler = start_pooler(&server);

    pools_survive(pooler.port, 1, command(&pooler, DISABLE), DISABLED).await;

    postgres::end(server);
}

#[tokio::test]
async fn an_unknown_error_only_degrades_a_dedicated_connection() {
    let server = start_without_password().await;
    let pooler = start_pooler(&server);

    rejected_logins_only_degrade(
        || connect(pooler.port).into(),
        command(&pooler, DISABLE),
        command(&pooler, "KILL service"),
        DISABLED,
    )
    .await;

    postgres::end(server);
}

/// Asserts that the first run after `outage` fails, on full pools that have just responded.
async fn full_pools_fail_at_once(pooler: &Server, outage: impl Future<Output = ()>) {
    let address = address("app", pooler.port);
    let deadpool = deadpool(&address, 1);
    let sqlx = sqlx(&address, 1);
    let checks = [
        PostgresCheck::new(deadpool.clone()),
        PostgresCheck::new(sqlx.clone()),
    ];
    let checks = checks.map(|check| {
        let check = check.interval(Duration::from_secs(3_600)).thresholds(1, 1);
        Monitored::start(check.timeout(Duration::from_secs(2)))
    });
    for check in &checks {
        check.run_until("a response", CheckState::is_healthy).await;
    }

    let _taken = (deadpool.get().await.unwrap(), sqlx.acquire().await.unwrap());
    outage.await;
    for state in join_all(checks.iter().map(Monitored::run_now)).await {
        assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");
    }
    join_all(checks.map(Monitored::stop)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_database_fails_the_first_run() {
    let server = start_without_password().await;
    let admin = postgres::admin(server.port).await;
    let pooler = start_pooler(&server);

    full_pools_fail_at_once(&pooler, run(&admin, "DROP DATABASE service WITH (FORCE)")).await;

    postgres::end(server);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_server_fails_the_first_run() {
    let server = start_without_password().await;
    let pooler = start_pooler(&server);

    full_pools_fail_at_once(&pooler, async { postgres::end(server) }).await;
}
