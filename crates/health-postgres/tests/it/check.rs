//! The check against a real server: logins, roles, writes, connections, and its effect on
//! readiness.

use std::time::Duration;

use health_core::{CheckExt, CheckState, CheckStatus, Health, Probe, Registration, model::Cause};
use health_postgres::{DatabaseRole, PostgresCheck};
use health_testkit::assertions::{assert_failed_with, failed_with};
use health_testkit::harness::{Monitored, result, until_async};
use health_testkit::log::Log;
use health_testkit::postgres::{self, address};
use health_testkit::server::{PASSWORD, Server, free_port};

use crate::{connect, pools, run};

#[tokio::test(flavor = "multi_thread")]
async fn a_server_in_every_state() {
    let server = postgres::start().await;
    refused_logins(&server).await;
    read_only(&server).await;
    connections_run_out(&server).await;
    roles(&server).await;
    postgres::end(server);
}

async fn refused_logins(server: &Server) {
    let port = server.port;
    let closed_port = free_port();
    for (address, words) in [
        (
            format!("postgres://app:wrong-{PASSWORD}@127.0.0.1:{port}/service"),
            "rejected the login",
        ),
        (
            format!("postgres://app@127.0.0.1:{port}/service"),
            "rejected the login",
        ),
        (
            format!("postgres://unknown:{PASSWORD}@127.0.0.1:{port}/service"),
            "rejected the login",
        ),
        (
            format!("postgres://app:{PASSWORD}@127.0.0.1:{port}/elsewhere"),
            "no such database",
        ),
        (
            format!("postgres://app:{PASSWORD}@127.0.0.1:{closed_port}/service"),
            "is not accepting connections",
        ),
        (
            format!("postgres://app:{PASSWORD}@db.invalid:{port}/service"),
            "cannot be reached",
        ),
    ] {
        let own = PostgresCheck::connect(&address).unwrap();
        let pooled = pools(&address, 1).map(PostgresCheck::new);
        for check in pooled.into_iter().chain([own]) {
            let state = result(check).await;
            assert_failed_with(&state, words);
            assert_eq!(state.cause(), Cause::Reported);
        }
    }
}

async fn read_only(server: &Server) {
    let admin = postgres::admin(server.port).await;
    let monitored = Monitored::start(connect(server.port).expect_writable());
    assert_eq!(
        monitored.run_now().await.message(),
        "postgres responds, accepts writes"
    );
    for (value, is_writable) in [("on", false), ("off", true)] {
        let alter = format!("ALTER SYSTEM SET default_transaction_read_only = {value}");
        run(&admin, &alter).await;
        run(&admin, "SELECT pg_reload_conf()").await;
        let state = monitored
            .run_until("the setting", |state| state.is_healthy() == is_writable)
            .await;
        if !is_writable {
            assert_failed_with(&state, "default_transaction_read_only is on");
        }
    }
    monitored.stop().await;
}

async fn connections_run_out(server: &Server) {
    let port = server.port;
    let monitored = Monitored::start(connect(port).limits(0.5, 0.9));
    let state = monitored.run_now().await;
    assert!(state.is_healthy(), "{state:?}");
    // Thirty, minus three that are reserved for superusers.
    assert_eq!(state.details().unwrap()["connections_limit"], 27);

    let mut clients = Vec::new();
    let state = loop {
        while let Ok(client) = postgres::open(&address("app", port)).await {
            clients.push(client);
        }
        // Connections of earlier tests may end meanwhile, which makes room for more.
        let state = result(connect(port)).await;
        if !state.is_healthy() {
            break state;
        }
    };
    assert_failed_with(&state, "has reached its connection limit");
    let state = monitored
        .run_until("connection limit", |state| {
            let details = state.details();
            let used = details.map(|details| &details["connections_used"]);
            failed_with(state, "connections in use") && used.is_some_and(|used| *used == 27)
        })
        .await;
    assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");

    clients.truncate(16);
    let state = monitored
        .run_until("few free connections", |state| {
            state.status() == CheckStatus::Degraded
        })
        .await;
    assert_failed_with(&state, "connections in use");
    drop(clients);
    monitored
        .run_until("enough free connections", CheckState::is_healthy)
        .await;
    monitored.stop().await;
}

async fn roles(primary: &Server) {
    let mut standby = postgres::start_standby(primary);
    // The standby accepts connections once it is consistent.
    drop(postgres::admin(standby.port).await);
    for (server, role, is_writable) in [
        (primary, DatabaseRole::Primary, true),
        (&standby, DatabaseRole::Replica, false),
    ] {
        for expected in [DatabaseRole::Primary, DatabaseRole::Replica] {
            let state = result(connect(server.port).expect_role(expected)).await;
            assert_eq!(state.is_healthy(), expected == role, "{state:?}");
            let details = state.details().unwrap();
            assert_eq!(details["role"], role.to_string());
            assert_eq!(details["writable"], is_writable);
        }
    }

    // A promotion shows on a connection that is kept.
    let monitored = Monitored::start(connect(standby.port).expect_writable());
    assert_failed_with(&*monitored.run_now().await, "it is a replica");
    run(&postgres::admin(standby.port).await, "SELECT pg_promote()").await;
    monitored
        .run_until("the promotion", CheckState::is_healthy)
        .await;
    monitored.stop().await;

    // A standby that accepts no connections at all.
    let data = standby.directory().join("data");
    std::fs::write(data.join("standby.signal"), "").unwrap();
    std::fs::write(data.join("postgresql.auto.conf"), "hot_standby = off\n").unwrap();
    standby.kill();
    standby.restart();
    let state = result(connect(standby.port)).await;
    assert_failed_with(&state, "starting, shutting down or recovering");
    postgres::end(standby);
}

/// A critical check with its default thresholds, which runs by its schedule alone.
#[tokio::test]
async fn readiness_follows_a_critical_database_with_a_reason() {
    let log = Log::default();
    let _captured = log.capture();
    let mut server = postgres::start().await;
    let health = Health::new();
    let check = Registration::from(connect(server.port)).interval(Duration::from_millis(500));
    health.register(check.critical()).unwrap();
    health.start().unwrap();
    until_async("readiness", || health.verdict(Probe::Ready).passing).await;

    server.kill();
    let words = "is not accepting connections";
    until_async("the first failure in the report", || {
        let report = health.report();
        let state = report.check("postgres").unwrap();
        let reason = state.reason();
        // On a busy machine the report may be read only after the third failure.
        let is_early = ["failing 1 of 3: ", "failing 2 of 3: "]
            .iter()
            .any(|failing| reason.starts_with(failing));
        reason.contains(words) && (!state.is_healthy() || is_early)
    })
    .await;
    until_async("the end of readiness", || {
        !health.verdict(Probe::Ready).passing
    })
    .await;
    assert_failed_with(&health.check_state("postgres").unwrap(), words);
    for part in ["check is unhealthy", "no longer ready"] {
        let lines = log.lines_with(part);
        assert!(lines[0].contains("postgres"), "{lines:?}");
    }

    server.restart();
    until_async("recovery", || health.verdict(Probe::Ready).passing).await;
    health.stop().await;
    postgres::end(server);
}

#[tokio::test]
async fn a_server_that_hangs_is_not_mistaken_for_a_full_pool() {
    let server = postgres::start().await;
    let options =
        ::sqlx::postgres::PgPoolOptions::new().acquire_timeout(Duration::from_millis(500));
    let pool = options.connect_lazy(&address("app", server.port)).unwrap();
    server.suspend();
    let state = result(PostgresCheck::new(pool)).await;
    server.resume();
    assert!(
        !state.is_healthy() && !state.message().contains("pool"),
        "{state:?}"
    );
    postgres::end(server);
}
