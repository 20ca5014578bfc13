//! The store of a cluster: the suite of every store, and what is special about PostgreSQL.

use std::sync::Arc;
use std::time::Duration;

use health_cluster::{Store, StoreError};
use health_postgres::{ConnectionSource, PostgresStore};
use health_testkit::cluster;
use health_testkit::harness::WAIT_LIMIT;
use health_testkit::postgres::{self, address};
use health_testkit::server::PASSWORD;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::{deadpool, run, sqlx};

#[tokio::test(flavor = "multi_thread")]
async fn the_store_conforms_through_each_source() {
    let mut server = postgres::start().await;
    let address = address("app", server.port);
    // A stricter default isolation level must not make the members conflict.
    let strict = format!("{address}?options=-c%20default_transaction_isolation%3Dserializable");
    let own = || ConnectionSource::connect(&strict).unwrap();
    let (deadpool, sqlx) = (deadpool(&address, 3), sqlx(&address, 3));
    let client = postgres::client(server.port).await;
    let sources: [(&str, &dyn Fn() -> ConnectionSource); 4] = [
        // A client does not reconnect after an outage.
        ("client", &|| client.clone().into()),
        ("own", &own),
        ("deadpool", &|| deadpool.clone().into()),
        ("sqlx", &|| sqlx.clone().into()),
    ];
    for (kind, source) in sources {
        cluster::conforms(async |name| {
            let store = PostgresStore::new(source()).cluster(format!("{kind}-{name}"));
            Arc::new(store) as Arc<dyn Store>
        })
        .await;
        if kind != "client" {
            cluster::survives_outages(&mut server, Arc::new(PostgresStore::new(source()))).await;
        }
    }
    postgres::end(server);
}

#[tokio::test]
async fn a_locked_record_does_not_use_up_the_connections() {
    let server = postgres::start().await;
    let store = PostgresStore::connect(&address("app", server.port)).unwrap();
    let version = store.write("leader", None, Some(b"1")).await.unwrap();
    let mut operator = postgres::open(&address("app", server.port)).await.unwrap();
    let transaction = operator.transaction().await.unwrap();
    let lock = "SELECT FROM health_cluster FOR UPDATE";
    transaction.execute(lock, &[]).await.unwrap();
    for _ in 0..5 {
        let write = store.write("leader", Some(version), Some(b"2"));
        assert!(timeout(Duration::from_millis(50), write).await.is_err());
    }
    let admin = postgres::admin(server.port).await;
    let freed = async {
        while postgres::connections(&admin).await > 1 {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(WAIT_LIMIT, freed).await.unwrap();
    transaction.rollback().await.unwrap();
    postgres::end(server);
}

/// A member calls the store from two tasks, here through the client of the service.
#[tokio::test]
async fn a_server_that_hangs_gets_one_query_of_a_member() {
    let server = postgres::start().await;
    let store = PostgresStore::new(postgres::client(server.port).await);
    // Each query that the server runs takes a version.
    let call = || store.write("no such key", None, None);
    let before = call().await.unwrap();
    server.suspend();
    for _ in 0..10 {
        let limit = Duration::from_millis(20);
        let calls = tokio::join!(timeout(limit, call()), timeout(limit, call()));
        assert!(matches!(calls, (Err(_), Err(_))), "{calls:?}");
    }
    server.resume();
    let after = call().await.unwrap();
    assert_eq!(after.0 - before.0, 2, "one query in flight, and the last");
    postgres::end(server);
}

#[tokio::test(flavor = "multi_thread")]
async fn members_create_the_table_at_the_same_time() {
    let server = postgres::start().await;
    let address = address("app", server.port);
    for _ in 0..10 {
        let mut members = JoinSet::new();
        for member in 0..5 {
            let store = PostgresStore::connect(&address).unwrap();
            members.spawn(async move {
                store
                    .write(&member.to_string(), None, Some(b""))
                    .await
                    .unwrap();
                store.read().await.unwrap()
            });
        }
        members.join_all().await;
        let store = PostgresStore::connect(&address).unwrap();
        assert_eq!(store.read().await.unwrap().len(), 5);
        let service = postgres::client(server.port).await;
        run(&service, "DROP TABLE health_cluster").await;
    }
    postgres::end(server);
}

#[tokio::test]
async fn a_standby_is_refused_until_it_is_promoted() {
    let mut primary = postgres::start().await;
    let store = PostgresStore::connect(&address("app", primary.port)).unwrap();
    let version = store.write("leader", None, Some(b"a")).await.unwrap();
    let standby = postgres::start_standby(&primary);
    let admin = postgres::admin(standby.port).await;
    let store = PostgresStore::connect(&address("app", standby.port)).unwrap();
    for error in [
        store.read().await.unwrap_err(),
        store.read_one("no such key").await.unwrap_err(),
        store
            .write("leader", Some(version), None)
            .await
            .unwrap_err(),
    ] {
        assert!(matches!(error, StoreError::Unavailable(_)), "{error}");
    }

    let (first, second) = (primary.port, standby.port);
    let both = format!(
        "postgres://app:{PASSWORD}@127.0.0.1:{first},127.0.0.1:{second}/service?target_session_attrs=read-write"
    );
    let store = PostgresStore::connect(&both).unwrap();
    assert_eq!(store.read().await.unwrap()["leader"].version, version);
    primary.kill();
    run(&admin, "SELECT pg_promote()").await;
    assert_eq!(store.read().await.unwrap()["leader"].version, version);
    let next = store
        .write("leader", Some(version), Some(b"b"))
        .await
        .unwrap();
    assert!(next > version);
    drop(admin);
    postgres::end(standby);
    // Its fast shutdown frees the shared memory.
    primary.restart();
    postgres::end(primary);
}

/// The `UPDATE` in the documentation of the store.
#[tokio::test]
async fn a_leader_that_was_replaced_cannot_write() {
    const FENCE: &str = "UPDATE scheduler SET epoch = $1 WHERE epoch <= $1";
    let server = postgres::start().await;
    let [old, new] = [
        postgres::client(server.port).await,
        postgres::client(server.port).await,
    ];
    let table = "CREATE TABLE scheduler (epoch bigint NOT NULL); INSERT INTO scheduler VALUES (0)";
    run(&old, table).await;
    for _ in 0..2 {
        assert_eq!(old.execute(FENCE, &[&1_i64]).await.unwrap(), 1);
    }
    run(&new, "BEGIN").await;
    assert_eq!(new.execute(FENCE, &[&2_i64]).await.unwrap(), 1);
    // The old leader waits for the transaction of the new one.
    let (fenced, ()) = tokio::join!(old.execute(FENCE, &[&1_i64]), run(&new, "COMMIT"));
    assert_eq!(fenced.unwrap(), 0);
    postgres::end(server);
}
