//! Addresses as people type them.

use std::assert_matches;

use health_lag::{Expected, LagSource as _};
use health_postgres::PostgresCheck;
use health_postgres::lag::PostgresStandby;
use health_testkit::harness::result;
use health_testkit::input::{assert_refuses_urls, padded};
use health_testkit::postgres;
use health_testkit::server::PASSWORD;

#[test]
fn a_password_that_would_become_the_host_is_refused() {
    assert_refuses_urls(
        PostgresCheck::connect,
        &[
            "postgres://app:tuna@fish/tuna@db/shop",
            "postgres://app:a/b@fish/tuna@db/shop",
            "postgres://app:tuna@fish?tuna=fish@db/shop",
            "postgres://app:a/b?tuna=fish@db/shop",
        ],
    );

    for url in [
        "postgres://app:tuna%40fish%2F@db/shop",
        "postgres://app:tuna@db/shop?application_name=a@b",
        "postgres://app@db/shop@eu",
    ] {
        drop(PostgresCheck::connect(url).unwrap());
    }
}

#[tokio::test]
async fn white_space_around_an_address_is_ignored() {
    let server = postgres::start().await;
    let port = server.port;
    let url = postgres::address("app", port);
    let keywords =
        format!("host=127.0.0.1 port={port} user=app password={PASSWORD} dbname=service");
    for address in padded(&url).iter().chain(&padded(&keywords)) {
        let state = result(PostgresCheck::connect(address).unwrap()).await;
        assert!(state.is_healthy(), "{address:?}: {state:?}");
    }

    let state = result(PostgresCheck::connect(&format!("{url}%20")).unwrap()).await;
    assert!(
        state.message().contains(r#""service " does not exist"#),
        "{state:?}"
    );
    postgres::end(server);
}

#[test]
fn white_space_around_the_name_of_a_standby_is_ignored() {
    for name in padded("db-2") {
        let source = PostgresStandby::connect(name, "postgres://app@db").unwrap();
        assert_matches!(source.expected(), Expected::Named(name) if name == "db-2");
    }
}
