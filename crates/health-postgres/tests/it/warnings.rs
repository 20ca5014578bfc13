//! Early warnings leave a node ready: rejected logins, and a server that is full.

use std::fs;

use health_postgres::PostgresCheck;
use health_postgres::lag::PostgresPrimary;
use health_testkit::authority::Authority;
use health_testkit::lag::as_check;
use health_testkit::postgres::{self, address};
use health_testkit::warnings::{
    a_full_server_only_degrades, rejected_logins_only_degrade, works_while_logins_are_rejected,
};

use crate::{connect, run};

const CHANGE_PASSWORD: &str = "ALTER ROLE app PASSWORD 'rotated'";
const WRONG_PASSWORD: &str = "password authentication failed for user \"app\"";
const END_CONNECTIONS: &str =
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'";

#[tokio::test]
async fn a_revoked_privilege_or_a_changed_password_only_degrades() {
    let server = postgres::start().await;
    let admin = postgres::admin(server.port).await;

    rejected_logins_only_degrade(
        || connect(server.port).into(),
        run(
            &admin,
            "REVOKE CONNECT ON DATABASE service FROM app, PUBLIC",
        ),
        run(&admin, END_CONNECTIONS),
        "permission denied for database",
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

#[tokio::test]
async fn an_expired_certificate_only_degrades() {
    let authority = Authority::new();
    let server = postgres::start_with_tls(authority.issue("localhost", 60)).await;
    let admin = postgres::admin(server.port).await;
    let root = server.directory().join("root.pem");
    fs::write(&root, &authority.root).unwrap();
    let address = address("app", server.port);
    let address = format!("{address}?sslmode=verify-ca&sslrootcert={}", root.display());

    let expire = async {
        let expired = authority.issue("localhost", -1);
        fs::write(server.directory().join("server.crt"), expired.certificate).unwrap();
        fs::write(server.directory().join("server.key"), expired.key).unwrap();
        run(&admin, "SELECT pg_reload_conf()").await;
    };
    rejected_logins_only_degrade(
        || PostgresCheck::connect(&address).unwrap().into(),
        expire,
        run(&admin, END_CONNECTIONS),
        "certificate expired",
    )
    .await;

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
