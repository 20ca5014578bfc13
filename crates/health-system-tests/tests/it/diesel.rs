//! Runs the diesel code of `docs/databases.md` against a primary and its standby.

use std::sync::Arc;

use health_core::{CheckState, CheckStatus, NodeStatus, Probe};
use health_postgres::lag::{PostgresPrimary, PostgresSlots, PostgresStandby};
use health_testkit::assertions::assert_failed_with;
use health_testkit::harness::{Monitored, result, until_async};
use health_testkit::lag::Polled;
use health_testkit::outage::{recovers_from_kill, suspend_until_timeout};
use health_testkit::postgres::{admin, admin_address, end, start, start_standby};
use health_testkit::server::Server;

include!(concat!(env!("OUT_DIR"), "/diesel.rs"));

fn connect(server: &Server) -> ConnectionSource {
    let manager = ConnectionManager::new(admin_address(server.port));
    source(&Pool::builder().max_size(1).build(manager).unwrap())
}

#[tokio::test]
async fn diesel_gets_the_check_and_the_lag_sources() {
    let primary = start().await;
    let standby = start_standby(&primary);
    let check = |server| {
        PostgresCheck::new(connect(server))
            .expect_writable()
            .watch_connections()
    };
    let state = result(check(&primary)).await;
    assert!(state.is_healthy(), "{state:?}");
    assert_failed_with(&*result(check(&standby)).await, "it is a replica");

    let slot = "SELECT pg_create_physical_replication_slot('backup', true)";
    admin(primary.port).await.batch_execute(slot).await.unwrap();
    for source in [
        Polled::new("walreceiver", PostgresPrimary::new(connect(&primary), 1)),
        Polled::new(
            "standby",
            PostgresStandby::new("standby", connect(&standby)),
        ),
        Polled::new("backup", PostgresSlots::new(connect(&primary), 1)),
    ] {
        source
            .sample("a position", |sample| sample.applied > 0)
            .await;
    }
    end(standby);
    end(primary);
}

#[tokio::test]
async fn the_check_recovers_from_a_hang_and_a_crash() {
    let mut server = start().await;
    let check = PostgresCheck::new(connect(&server)).thresholds(1, 1);
    let check = Monitored::start(check.timeout(Duration::from_millis(500)));
    suspend_until_timeout(&server, &check, "in time").await;
    server.resume();
    check.run_until("recovery", CheckState::is_healthy).await;
    check.stop().await;

    let check = PostgresCheck::new(connect(&server));
    recovers_from_kill(&mut server, [check]).await;
    end(server);
}

#[tokio::test]
async fn a_full_pool_only_degrades_the_node_and_a_dead_server_makes_it_unready() {
    let mut server = start().await;
    let url = admin_address(server.port);
    let pool = Pool::builder().max_size(1);
    let pool = pool.build(ConnectionManager::new(&url)).unwrap();
    let health = Health::new();
    check_database(&health, &url, &pool).unwrap();
    health.start().unwrap();
    let is_healthy = || health.report().status == NodeStatus::Healthy;
    let is_ready = || health.verdict(Probe::Ready).passing;
    until_async("a healthy node", is_healthy).await;

    let admin = admin(server.port).await;
    admin.batch_execute("CREATE TABLE orders ()").await.unwrap();
    admin.batch_execute("BEGIN; LOCK orders").await.unwrap();
    let mut connection = pool.get().unwrap();
    let request = tokio::task::spawn_blocking(move || {
        diesel::sql_query("SELECT FROM orders").execute(&mut connection)
    });
    let has_failed = |state: Arc<CheckState>| state.status() == CheckStatus::Unhealthy;
    until_async("a failing check", || {
        health.check_state("pool").is_some_and(has_failed)
    })
    .await;
    assert_eq!(health.report().status, NodeStatus::Degraded);
    assert!(is_ready());

    admin.batch_execute("COMMIT").await.unwrap();
    request.await.unwrap().unwrap();
    until_async("a healthy node", is_healthy).await;

    server.kill();
    until_async("an unready node", || !is_ready()).await;
    health.stop().await;
}
