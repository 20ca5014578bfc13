//! Locks and a frozen server do not use up the server's connections.

use std::time::Duration;

use health_cluster::Store;
use health_cluster::keys::{LEADER, MEMBERS, RESTARTS};
use health_lag::LagSource;
use health_postgres::lag::PostgresSlots;
use health_postgres::{PostgresCheck, PostgresStore};
use health_testkit::assertions::assert_failed_with;
use health_testkit::harness::result;
use health_testkit::postgres::{self, address};
use health_testkit::proxy::Proxy;
use tokio::time::timeout;

use crate::{LOGINS, SHORT, retry, run, stores};

const LOCKED: &str = "waiting for a lock";

#[tokio::test]
async fn abandoned_calls_open_no_further_connections() {
    let server = postgres::start().await;
    let operator = postgres::client(server.port).await;
    let (proxy, port) = Proxy::start(server.port, Duration::ZERO);

    for (store, logins) in stores(&address("app", port)).into_iter().zip(LOGINS) {
        let before = proxy.accepted();
        let version = store.put(LEADER, None, b"1").await.unwrap();
        let write = || store.put(LEADER, Some(&version), b"2");
        let abandon_calls = async || {
            for _ in 0..5 {
                let calls =
                    async { tokio::join!(write(), store.list(MEMBERS), store.get(RESTARTS)) };
                timeout(SHORT, calls).await.ok();
            }
        };

        for lock in [
            "LOCK health_cluster",
            "SELECT FROM health_cluster FOR UPDATE",
        ] {
            run(&operator, &format!("BEGIN; {lock}")).await;
            abandon_calls().await;
            let error = write().await.unwrap_err();
            assert!(error.to_string().contains(LOCKED), "{error}");
            run(&operator, "ROLLBACK").await;
        }

        server.suspend();
        abandon_calls().await;
        server.resume();
        store.get(LEADER).await.unwrap();
        assert_eq!(proxy.accepted() - before, 2 * logins, "{store:?}");
    }
    postgres::end(server);
}

#[tokio::test]
async fn a_locked_heartbeat_does_not_delay_the_lease() {
    let server = postgres::start().await;
    let store = PostgresStore::connect(&address("app", server.port), "shop").unwrap();
    let version = store.put("member/a/1", None, b"1").await.unwrap();
    let operator = postgres::client(server.port).await;
    run(&operator, "BEGIN; SELECT FROM health_cluster FOR UPDATE").await;

    let heartbeats = async {
        loop {
            store
                .put("member/a/1", Some(&version), b"2")
                .await
                .unwrap_err();
        }
    };
    let renew = retry(async || {
        let version = store.get(LEADER).await.ok()?.map(|record| record.version);
        store.put(LEADER, version.as_ref(), b"").await.ok()
    });

    tokio::select! {
        biased;
        () = heartbeats => {}
        _ = renew => {}
    }
    postgres::end(server);
}

#[tokio::test]
async fn checks_and_lag_sources_time_out_on_the_server_and_leave_no_setting() {
    let server = postgres::start().await;
    let operator = postgres::open(&address("postgres", server.port))
        .await
        .unwrap();
    let client = postgres::client(server.port).await;
    let slots = PostgresSlots::new(client.clone(), 0);

    run(
        &operator,
        "BEGIN; LOCK pg_replication_slots; ALTER VIEW pg_stat_activity RENAME TO locked",
    )
    .await;
    let error = slots.poll().await.unwrap_err();
    assert!(error.message().contains(LOCKED), "{error}");
    let state = result(PostgresCheck::new(client.clone()).watch_connections()).await;
    assert_failed_with(&state, LOCKED);

    run(&operator, "ROLLBACK").await;
    slots.poll().await.unwrap();
    let changed = "SELECT name FROM pg_settings WHERE source = 'session' AND name LIKE '%timeout'";
    assert_eq!(client.execute(changed, &[]).await.unwrap(), 0);
    assert!(!server.log().contains("WARNING"), "{}", server.log());
    postgres::end(server);
}
