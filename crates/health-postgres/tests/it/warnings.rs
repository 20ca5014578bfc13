//! Early warnings leave a node ready: rejected logins, and a server that is full.

use std::fs;
use std::time::Duration;

use health_checks::tls::Tls;
use health_cluster::Store as _;
use health_cluster::keys::LEADER;
use health_core::{CheckExt, CheckState, CheckStatus};
use health_postgres::PostgresCheck;
use health_postgres::lag::PostgresPrimary;
use health_testkit::authority::Authority;
use health_testkit::harness::{Monitored, pass, until_async};
use health_testkit::lag::as_check;
use health_testkit::log::Log;
use health_testkit::outage::full_pools_survive_rejected_logins;
use health_testkit::postgres::{self, address};
use health_testkit::server::Server;
use health_testkit::warnings::{
    a_full_server_only_degrades, pools_degrade_only_while_they_respond,
    rejected_logins_only_degrade, take_all, works_while_logins_are_rejected,
};
use tokio_postgres::Client;
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::{connect, deadpool, run, sqlx, sqlx08, stores};

const CHANGE_PASSWORD: &str = "ALTER ROLE app PASSWORD 'rotated'";
const WRONG_PASSWORD: &str = "password authentication failed for user \"app\"";
const REVOKE_PRIVILEGE: &str = "REVOKE CONNECT ON DATABASE service FROM app, PUBLIC";
const NO_PRIVILEGE: &str = "permission denied for database";
const END_CONNECTIONS: &str =
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'";

#[tokio::test]
async fn a_revoked_privilege_or_a_changed_password_only_degrades() {
    let server = postgres::start().await;
    let admin = postgres::admin(server.port).await;

    rejected_logins_only_degrade(
        || connect(server.port).into(),
        run(&admin, REVOKE_PRIVILEGE),
        run(&admin, END_CONNECTIONS),
        NO_PRIVILEGE,
    )
    .await;

    run(&admin, "GRANT CONNECT ON DATABASE service TO app").await;
    rejected_logins_only_degrade(
        || connect(server.port).into(),
        run(&admin, CHANGE_PASSWORD),
        run(&admin, END_CONNECTIONS),
        WRONG_PASSWORD,
    )
    .await;

    postgres::end(server);
}

async fn expire_certificate(server: &Server, admin: &Client, authority: &Authority) {
    let expired = authority.issue("localhost", -1);
    fs::write(server.directory().join("server.crt"), expired.certificate).unwrap();
    fs::write(server.directory().join("server.key"), expired.key).unwrap();
    run(admin, "SELECT pg_reload_conf()").await;
}

#[tokio::test]
async fn an_expired_certificate_only_degrades() {
    let authority = Authority::new();
    let server = postgres::start_with_tls(authority.issue("localhost", 60)).await;
    let admin = postgres::admin(server.port).await;
    let root = server.directory().join("root.pem");
    fs::write(&root, &authority.root).unwrap();
    let address = address("app", server.port);
    let address = format!("{address}?sslmode=verify-ca&sslrootcert={}", root.display());

    rejected_logins_only_degrade(
        || PostgresCheck::connect(&address).unwrap().into(),
        expire_certificate(&server, &admin, &authority),
        run(&admin, END_CONNECTIONS),
        "certificate expired",
    )
    .await;

    postgres::end(server);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_pool_survives_an_expired_certificate() {
    let authority = Authority::new();
    let server = postgres::start_with_tls(authority.issue("localhost", 60)).await;
    let admin = postgres::admin(server.port).await;
    let tls = Tls::with_roots_pem(&authority.root).unwrap();
    let tls = MakeRustlsConnect::new(tls.client_config().unwrap());
    let address = address("app", server.port).replace("127.0.0.1", "localhost");
    let manager = deadpool_postgres::Manager::new(address.parse().unwrap(), tls);
    let pool = deadpool_postgres::Pool::builder(manager).max_size(1);
    let pool = pool.build().unwrap();

    let checks = [PostgresCheck::new(pool.clone()).into()];
    let fill = async { pool.get().await.unwrap() };
    let expire = expire_certificate(&server, &admin, &authority);
    full_pools_survive_rejected_logins(checks, fill, expire, "certificate expired").await;

    postgres::end(server);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_pool_survives_a_revoked_privilege() {
    let server = postgres::start().await;
    let admin = postgres::admin(server.port).await;
    let address = address("app", server.port);
    let deadpool = deadpool(&address, 1);
    let new = sqlx(&address, 1);
    let old = sqlx08(&address, 1);

    let checks = [
        PostgresCheck::new(deadpool.clone()).into(),
        PostgresCheck::new(new.clone()).into(),
        PostgresCheck::new(old.clone()).into(),
    ];
    let fill = async {
        (
            deadpool.get().await.unwrap(),
            new.acquire().await.unwrap(),
            old.acquire().await.unwrap(),
        )
    };
    let revoke = run(&admin, REVOKE_PRIVILEGE);
    full_pools_survive_rejected_logins(checks, fill, revoke, NO_PRIVILEGE).await;

    postgres::end(server);
}

/// Runs [`pools_degrade_only_while_they_respond`] with each kind of pool.
pub(super) async fn pools_survive(
    port: u16,
    size: u8,
    reject_logins: impl Future<Output = ()>,
    refusal: &str,
) {
    let address = address("app", port);
    let deadpool = deadpool(&address, size.into());
    let new = sqlx(&address, size.into());
    let old = sqlx08(&address, size.into());

    let checks = [
        PostgresCheck::new(deadpool.clone()).into(),
        PostgresCheck::new(new.clone()).into(),
        PostgresCheck::new(old.clone()).into(),
    ];
    let take = async || {
        (
            take_all(async || deadpool.get().await, || deadpool.status().size).await,
            take_all(async || new.acquire().await, || new.size() as usize).await,
            take_all(async || old.acquire().await, || old.size() as usize).await,
        )
    };
    pools_degrade_only_while_they_respond(checks, reject_logins, take, refusal).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pool_that_can_grow_survives_a_changed_password_and_a_revoked_privilege() {
    let server = postgres::start().await;
    let admin = postgres::admin(server.port).await;

    pools_survive(server.port, 5, run(&admin, REVOKE_PRIVILEGE), NO_PRIVILEGE).await;

    run(&admin, "GRANT CONNECT ON DATABASE service TO app").await;
    pools_survive(server.port, 5, run(&admin, CHANGE_PASSWORD), WRONG_PASSWORD).await;

    postgres::end(server);
}

#[tokio::test]
async fn a_lag_source_keeps_polling_after_a_changed_password() {
    let server = postgres::start().await;
    let admin = postgres::admin(server.port).await;
    let source = PostgresPrimary::connect(&address("app", server.port), 0).unwrap();

    let change = run(&admin, CHANGE_PASSWORD);
    works_while_logins_are_rejected(as_check(source), change, WRONG_PASSWORD).await;

    postgres::end(server);
}

#[tokio::test]
async fn a_store_logs_a_changed_password_once_and_keeps_working() {
    let server = postgres::start().await;
    let admin = postgres::admin(server.port).await;
    let log = Log::up_to(tracing::Level::WARN);
    let _capture = log.capture();
    let stores = stores(&address("app", server.port));
    let call_each = async || {
        for store in &stores {
            store.get(LEADER).await.unwrap();
        }
    };
    let warnings = || log.lines_with(WRONG_PASSWORD).len();
    call_each().await;
    run(&admin, CHANGE_PASSWORD).await;

    pass(Duration::from_mins(1)).await;
    call_each().await;
    until_async("a warning of each store", || warnings() == stores.len()).await;

    pass(Duration::from_hours(1)).await;
    call_each().await;
    let rejections = || server.log().matches(WRONG_PASSWORD).count();
    until_async("the next logins", || rejections() == 2 * stores.len()).await;
    call_each().await;
    assert_eq!(warnings(), stores.len(), "{}", log.text());

    postgres::end(server);
}

#[tokio::test]
async fn a_full_server_only_degrades_without_limits() {
    let server = postgres::start().await;
    let port = server.port;

    let fill = async {
        let mut clients = Vec::new();
        while let Ok(client) = postgres::open(&address("app", port)).await {
            clients.push(client);
        }
        clients
    };
    let watching = connect(port).watch_connections();
    let limited = connect(port).limits(0.8, 0.95);
    let clients = a_full_server_only_degrades(watching, limited, fill, "connections in use").await;

    run(&clients[0], "SELECT 1").await;
    postgres::end(server);
}

#[tokio::test]
async fn the_fullest_limit_of_connections_counts() {
    use CheckStatus::{Degraded, Healthy};
    let server = postgres::start().await;
    let admin = postgres::admin(server.port).await;
    let start = |user| {
        let check = PostgresCheck::connect(&address(user, server.port)).unwrap();
        Monitored::start(check.watch_connections().thresholds(1, 1))
    };
    let check = start("app");
    let of_superuser = start("postgres");
    for check in [&check, &of_superuser] {
        check.run_until("a response", CheckState::is_healthy).await;
    }

    // With the checks, `app` has four connections, and its database has five.
    let elsewhere = address("app", server.port).replace("/service", "/postgres");
    let _clients = (
        postgres::client(server.port).await,
        postgres::client(server.port).await,
        postgres::open(&elsewhere).await.unwrap(),
        postgres::open(&address("postgres", server.port))
            .await
            .unwrap(),
    );
    run(&admin, "ALTER ROLE postgres CONNECTION LIMIT 1").await;

    for (role, database, status, words) in [
        (-1, -1, Healthy, "7 of 27 connections in use,"),
        (100, 100, Healthy, "7 of 27 connections in use,"),
        (8, -1, Healthy, "4 of 8 connections in use by this user"),
        (4, 6, Degraded, "4 of 4 connections in use by this user"),
        (5, 5, Degraded, "5 of 5 connections in use in this database"),
        (0, -1, Degraded, "4 of 0 connections in use by this user"),
    ] {
        let limit = format!(
            "ALTER ROLE app CONNECTION LIMIT {role}; ALTER DATABASE service CONNECTION LIMIT {database}"
        );
        run(&admin, &limit).await;

        let is_expected =
            |state: &CheckState| state.status() == status && state.message().contains(words);
        check.run_until(words, is_expected).await;
        let state = of_superuser.run_now().await;
        assert_eq!(state.details().unwrap()["connections_limit"], 27);
    }

    check.stop().await;
    of_superuser.stop().await;
    postgres::end(server);
}
