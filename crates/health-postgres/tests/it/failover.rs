//! One bad host, address or connection is not an outage.

use std::assert_matches;
use std::net::{Ipv6Addr, TcpListener};
use std::time::Duration;

use health_cluster::{Store, StoreError, keys::LEADER};
use health_core::{CheckExt, CheckState};
use health_lag::LagSource;
use health_postgres::DatabaseRole::{Primary, Replica};
use health_postgres::lag::PostgresSlots;
use health_postgres::{ConnectionSource, PostgresCheck, PostgresStore};
use health_testkit::assertions::assert_failed_with;
use health_testkit::harness::Monitored;
use health_testkit::outage::recovers_on_a_slow_link;
use health_testkit::postgres::{self, address};
use health_testkit::proxy::Proxy;
use health_testkit::raw;
use health_testkit::server::PASSWORD;
use health_testkit::skip::has_ipv6;

use crate::lag::wait_until_true;
use crate::{LOGINS, SHORT, pools, retry, run, stores};

#[tokio::test]
async fn connections_leave_a_standby_when_the_address_moves() {
    let primary = postgres::start().await;
    let [creator, ..] = stores(&address("app", primary.port));
    creator.get(LEADER).await.unwrap();
    let standby = postgres::start_standby(&primary);
    drop(postgres::admin(standby.port).await);
    let (proxy, port) = Proxy::start(standby.port, Duration::ZERO);
    let address = address("app", port);

    for store in stores(&address) {
        proxy.move_to(standby.port);
        for error in [
            store.get(LEADER).await.unwrap_err(),
            store.put("a", None, b"").await.unwrap_err(),
        ] {
            assert_matches!(error, StoreError::Unavailable(_));
            assert!(error.to_string().contains("standby"), "{error}");
        }

        proxy.move_to(primary.port);
        store.get(LEADER).await.unwrap();
        store.put("a", None, b"").await.unwrap();
    }

    let dedicated = ConnectionSource::connect(&address).unwrap();
    for source in pools(&address, 1).into_iter().chain([dedicated]) {
        proxy.move_to(standby.port);
        let check = Monitored::start(PostgresCheck::new(source).expect_writable());
        assert_failed_with(&*check.run_now().await, "does not accept writes");
        proxy.move_to(primary.port);
        check.run_until("the primary", CheckState::is_healthy).await;
        check.stop().await;
    }

    postgres::end(standby);
    postgres::end(primary);
}

#[tokio::test]
async fn the_primary_is_found_behind_a_silent_host_and_a_standby() {
    let primary = postgres::start().await;
    let standby = postgres::start_standby(&primary);
    let admin = postgres::admin(standby.port).await;
    let silent = raw::serve(|stream| raw::hang(&stream));
    let hosts = [silent, standby.port, primary.port].map(|port| format!("127.0.0.1:{port}"));
    let url = format!("postgres://app:{PASSWORD}@{}/service", hosts.join(","));

    let store = PostgresStore::connect(&url, "shop").unwrap();
    let slots = PostgresSlots::connect(&url, 0).unwrap();
    let check = Monitored::start(
        PostgresCheck::connect(&url)
            .unwrap()
            .expect_writable()
            .timeout(SHORT)
            .thresholds(1, 1),
    );

    let all_work = async || {
        retry(async || store.get(LEADER).await.ok()).await;
        retry(async || slots.poll().await.ok()).await;
        check.run_until("the primary", CheckState::is_healthy).await;
    };
    all_work().await;

    for (attribute, role) in [("primary", Primary), ("standby", Replica)] {
        let check = PostgresCheck::connect(&format!("{url}?target_session_attrs={attribute}"));
        // This option reports the role, and expects none.
        let check = Monitored::start(check.unwrap().watch_connections());
        let state = check
            .run_until(attribute, |state| {
                state
                    .details()
                    .is_some_and(|details| details.contains_key("role"))
            })
            .await;
        assert_eq!(state.details().unwrap()["role"], role.to_string());
        check.stop().await;
    }

    let version = store.put(LEADER, None, b"a").await.unwrap();
    let service = postgres::client(primary.port).await;
    let row = service.query_one("SELECT pg_current_wal_flush_lsn()::text", &[]);
    let position: String = row.await.unwrap().get(0);
    let is_replayed = format!("SELECT pg_last_wal_replay_lsn() >= '{position}'");
    wait_until_true(&admin, &is_replayed).await;

    postgres::end(primary);
    run(&admin, "SELECT pg_promote()").await;
    all_work().await;

    let any = PostgresCheck::connect(&format!("{url}?target_session_attrs=prefer-standby"));
    let any = Monitored::start(any.unwrap());
    any.run_until("the only server", CheckState::is_healthy)
        .await;
    any.stop().await;

    store.put(LEADER, Some(&version), b"b").await.unwrap();
    check.stop().await;
    postgres::end(standby);
}

#[tokio::test]
async fn a_silent_address_of_a_name_is_skipped() {
    if !has_ipv6() {
        return;
    }

    let server = postgres::start().await;
    // The first address of `localhost`.
    let _silent = TcpListener::bind((Ipv6Addr::LOCALHOST, server.port));
    let url = address("app", server.port).replace("127.0.0.1", "localhost");
    let store = PostgresStore::connect(&url, "shop").unwrap();
    retry(async || store.get(LEADER).await.ok()).await;
    postgres::end(server);
}

#[tokio::test]
async fn a_login_and_the_query_may_take_longer_than_a_run() {
    let server = postgres::start().await;
    recovers_on_a_slow_link(&server, |port| {
        let url = format!("{}?sslmode=disable", address("app", port));
        PostgresCheck::connect(&url).unwrap().into()
    })
    .await;
    postgres::end(server);
}

#[tokio::test]
async fn a_slow_connection_attempt_continues_and_a_blackholed_connection_is_replaced() {
    let server = postgres::start().await;
    let (proxy, port) = Proxy::start(server.port, SHORT * 4);

    for (store, logins) in stores(&address("app", port)).into_iter().zip(LOGINS) {
        for _ in 0..2 {
            let before = proxy.accepted();
            retry(async || store.get(LEADER).await.ok()).await;
            assert_eq!(proxy.accepted() - before, logins, "{store:?}");
            proxy.blackhole_existing();
        }
    }
    postgres::end(server);
}
