//! Runs the diesel code of `docs/databases.md` against a primary and its standby.

use health_core::{CheckExt, CheckState};
use health_postgres::PostgresCheck;
use health_postgres::lag::{PostgresPrimary, PostgresSlots, PostgresStandby};
use health_testkit::assertions::assert_failed_with;
use health_testkit::harness::{Monitored, result};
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
