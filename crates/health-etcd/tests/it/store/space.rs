//! A cluster compacts its own history, keeps that of other clients, and never fills the quota.

use std::assert_matches;
use std::time::Duration;

use etcd_client::{Client, ConnectOptions, GetOptions, Txn, TxnOp};
use futures_util::future::join_all;
use health_checks::distributed::KeyValueCheck;
use health_cluster::{Cluster, Store, StoreError};
use health_core::{Check as _, CheckContext, CheckStatus, Health};
use health_etcd::{EtcdKeyValue, EtcdStore};
use health_testkit::harness::{WAIT_LIMIT, eventually, until_async};
use health_testkit::server::Server;
use tokio::time::{sleep, timeout};

use super::status_proxy::{self, Status};
use crate::roles::{connect, start_with_roles};
use crate::{client, endpoint, start, wait_for_leader};

const MIB: u64 = 1 << 20;
/// The history of this many revisions is due for a compaction.
const LONG: usize = 1_100;
const OUR_KEY: &str = "health-cluster/shop/filler";
const SETTING: &str = "--auto-compaction-retention";

async fn start_etcd(arguments: &'static [&'static str]) -> (Server, Client) {
    let server = start(arguments);
    wait_for_leader(&server).await;
    let client = client(&server).await;
    (server, client)
}

async fn join(name: &str, store: impl Store) -> (Health, Cluster) {
    let health = Health::builder().node_id(name).build();
    health.start().unwrap();
    let builder = Cluster::builder(&health)
        .lease(Duration::from_secs(3))
        .interval(Duration::from_millis(200));
    let cluster = builder.join(store).await.unwrap();
    (health, cluster)
}

fn open(endpoint: &str) -> EtcdStore {
    EtcdStore::connect(endpoint, "shop").unwrap()
}

async fn overwrite(client: &Client, key: &str, times: usize, bytes: usize) {
    let write = async |_| client.kv_client().put(key, vec![0; bytes], None).await;
    for result in join_all((0..times).map(write)).await {
        result.unwrap();
    }
}

async fn revision(client: &Client) -> i64 {
    let response = client.kv_client().get(OUR_KEY, None).await.unwrap();
    response.header().unwrap().revision()
}

async fn is_readable(client: &Client, revision: i64) -> bool {
    let options = GetOptions::new().with_revision(revision);
    match client.kv_client().get(OUR_KEY, Some(options)).await {
        Err(error) if error.to_string().contains("compacted") => false,
        read => read.map(|_| true).unwrap(),
    }
}

async fn wait_for_compaction(client: &Client, revision: i64) {
    let compacted = async {
        while is_readable(client, revision).await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(WAIT_LIMIT, compacted).await.unwrap();
}

async fn wait_for_check(health: &Health, status: CheckStatus, words: &str) {
    eventually("the cluster check", || {
        let check = health.check_state("cluster").unwrap();
        let found = (check.status(), check.message().to_owned());
        (found.0 != status || !found.1.contains(words)).then_some(found)
    })
    .await;
}

/// Adds history until etcd's file has this many bytes, and at most a fifth of them is free.
async fn fill(client: &Client, bytes: u64) {
    let bytes = bytes.cast_signed();
    loop {
        let status = client.maintenance_client().status().await.unwrap();
        if status.db_size() >= bytes && status.raft_used_db_size() >= bytes / 5 * 4 {
            return;
        }

        overwrite(client, OUR_KEY, 1, 100_000).await;
        // etcd updates the sizes when it commits a batch.
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn the_leader_compacts_the_history_of_all_our_clusters() {
    let (server, mut client) = start_etcd(&[]).await;
    // Members of another cluster come and go.
    for member in 0..3 {
        let key = format!("health-cluster/other/member/{member}");
        overwrite(&client, &key, 20, 10).await;
        client.delete(key, None).await.unwrap();
    }
    let before = revision(&client).await;
    overwrite(&client, OUR_KEY, LONG, 10).await;

    let (health, cluster) = join("a", open(&endpoint(&server))).await;
    wait_for_compaction(&client, before).await;
    wait_for_check(&health, CheckStatus::Healthy, "").await;

    // The next leader continues.
    cluster.leave().await;
    let before = revision(&client).await;
    overwrite(&client, OUR_KEY, LONG, 10).await;
    let _next = join("b", open(&endpoint(&server))).await;
    wait_for_compaction(&client, before).await;
}

#[tokio::test]
async fn the_check_degrades_and_writes_stop_until_an_operator_compacts() {
    let (server, mut client) = start_etcd(&[
        "--quota-backend-bytes=33554432",
        "--backend-batch-interval=1ms",
    ])
    .await;
    client.put("other", "", None).await.unwrap();
    let endpoint = status_proxy::start(server.port, Status::Quota(32 * MIB)).await;
    let members = [
        join("a", open(&endpoint)).await,
        join("b", open(&endpoint)).await,
    ];
    let wait_for_all = async |status, words| {
        for (health, _) in &members {
            wait_for_check(health, status, words).await;
        }
    };
    wait_for_all(CheckStatus::Healthy, "").await;

    fill(&client, 17 * MIB).await;
    wait_for_all(CheckStatus::Degraded, SETTING).await;

    fill(&client, 29 * MIB).await;
    wait_for_all(CheckStatus::Unhealthy, SETTING).await;
    let leads = || members.iter().any(|(_, member)| member.epoch().is_some());
    until_async("the end of the lease", || !leads()).await;
    client.put("other", "", None).await.unwrap();
    assert!(is_readable(&client, 1).await);

    // The file keeps its size.
    client.compact(revision(&client).await, None).await.unwrap();
    until_async("a leader", leads).await;
    wait_for_all(CheckStatus::Healthy, "").await;
}

#[tokio::test]
async fn an_etcd_that_is_nearly_full_of_our_history_is_compacted() {
    let (server, client) = start_etcd(&["--backend-batch-interval=1ms"]).await;
    fill(&client, 4 * MIB).await;

    let endpoint = status_proxy::start(server.port, Status::Quota(4 * MIB)).await;
    let (health, cluster) = join("a", open(&endpoint)).await;
    wait_for_compaction(&client, 1).await;
    until_async("a leader", || cluster.epoch().is_some()).await;
    wait_for_check(&health, CheckStatus::Healthy, "").await;
}

#[tokio::test]
async fn a_follower_does_not_compact() {
    let (server, client) = start_etcd(&[]).await;
    let store = open(&endpoint(&server));
    overwrite(&client, OUR_KEY, LONG, 10).await;

    assert_eq!(store.reclaim_space(false).await.unwrap(), None);
    assert!(is_readable(&client, 1).await);

    assert_eq!(store.reclaim_space(true).await.unwrap(), None);
    assert!(!is_readable(&client, 1).await);
    assert!(is_readable(&client, revision(&client).await - 100).await);
}

#[tokio::test]
async fn a_key_of_another_client_prevents_compaction() {
    for key in ["a", "health-cluster", "health-cluster0", "z"] {
        let (server, mut client) = start_etcd(&[]).await;
        client.put(key, "", None).await.unwrap();
        let compacted = revision(&client).await;
        client.compact(compacted, None).await.unwrap();
        overwrite(&client, OUR_KEY, LONG, 10).await;

        let store = open(&endpoint(&server));
        assert_eq!(store.reclaim_space(true).await.unwrap(), None);
        assert!(is_readable(&client, compacted).await, "{key}");
    }
}

#[tokio::test]
async fn the_history_of_a_deleted_key_stays_until_an_operator_compacts_it() {
    let (server, mut client) = start_etcd(&[]).await;
    let store = open(&endpoint(&server));
    overwrite(&client, OUR_KEY, 50, 10).await;
    client.put("lock", "", None).await.unwrap();
    client.delete("lock", None).await.unwrap();
    let deleted = revision(&client).await;
    overwrite(&client, OUR_KEY, LONG, 10).await;

    for _ in 0..2 {
        store.reclaim_space(true).await.unwrap();
        assert!(is_readable(&client, 1).await);
    }

    client.compact(deleted, None).await.unwrap();
    store.reclaim_space(true).await.unwrap();
    assert!(!is_readable(&client, deleted).await);
}

async fn run_key_value_check(client: &Client, prefix: &str) {
    let check = KeyValueCheck::new(EtcdKeyValue::new(client.clone())).prefix(prefix);
    let outcome = check.check(&CheckContext::for_test(WAIT_LIMIT)).await;
    assert_ne!(outcome.status(), health_core::Status::Unhealthy);
}

#[tokio::test]
async fn the_keys_of_a_key_value_check_are_ours() {
    let (server, mut client) = start_etcd(&[]).await;
    let store = open(&endpoint(&server));
    run_key_value_check(&client, "health-probe").await;

    // A process that exits during a run leaves its key behind.
    let all = GetOptions::new().with_all_keys().with_revision(2);
    let put = client
        .get("", Some(all))
        .await
        .unwrap()
        .take_kvs()
        .remove(0);
    client.put(put.key(), put.value(), None).await.unwrap();

    for prefix in ["a", "orders/probe"].repeat(20) {
        run_key_value_check(&client, prefix).await;
        overwrite(&client, OUR_KEY, 10, 10).await;
    }
    let before = revision(&client).await;
    overwrite(&client, OUR_KEY, LONG, 10).await;

    store.reclaim_space(true).await.unwrap();
    assert!(!is_readable(&client, before).await);
}

#[tokio::test]
async fn a_key_that_only_resembles_that_of_a_key_value_check_keeps_its_history() {
    const KEY: &str = "health-probe/1760000000/0123456789abcdef";
    let (server, mut client) = start_etcd(&[]).await;
    run_key_value_check(&client, "health-probe").await;
    client.put(KEY, "an order", None).await.unwrap();
    let written = revision(&client).await;
    run_key_value_check(&client, "health-probe").await;
    client.delete(KEY, None).await.unwrap();
    overwrite(&client, OUR_KEY, LONG, 10).await;

    open(&endpoint(&server)).reclaim_space(true).await.unwrap();
    assert!(is_readable(&client, written).await);
}

/// Before version 3.6, any user may compact.
#[tokio::test]
async fn a_user_who_cannot_see_all_keys_does_not_compact_but_stops_writing() {
    let server = start_with_roles(&[]).await;
    let options = ConnectOptions::new().with_user("root", "secret");
    let root = Client::connect([endpoint(&server)], Some(options));
    let root = root.await.unwrap();
    overwrite(&root, OUR_KEY, LONG, 10).await;

    let store = connect(&server, "shop:secret@", "shop");
    assert_eq!(store.reclaim_space(true).await.unwrap(), None);

    let endpoint = status_proxy::start(server.port, Status::Size(1_900 * MIB)).await;
    let store = open(&format!("shop:secret@{endpoint}"));
    store.reclaim_space(true).await.unwrap();
    let error = store.put("leader", None, b"").await.unwrap_err();
    assert_matches!(error, StoreError::Refused(_));
    assert!(error.to_string().contains(SETTING), "{error}");
    assert!(is_readable(&root, 1).await);
}

#[tokio::test]
async fn an_unknown_quota_stops_writes_only_if_history_fills_the_database() {
    let (server, mut client) = start_etcd(&[]).await;
    let endpoint = status_proxy::start(server.port, Status::Size(1_900 * MIB)).await;
    let store = open(&endpoint);

    // One key cannot account for that size.
    overwrite(&client, "other", LONG, 10).await;
    store.reclaim_space(true).await.unwrap();
    store.put("leader", None, b"").await.unwrap_err();

    // These keys can.
    for batch in 0..20 {
        let puts = (0..100).map(|key| TxnOp::put(format!("other/{batch}/{key}"), "", None));
        let puts = Txn::new().and_then(puts.collect::<Vec<_>>());
        client.txn(puts).await.unwrap();
    }
    let warning = store.reclaim_space(true).await.unwrap().unwrap();
    assert!(warning.contains(SETTING), "{warning}");
    store.put("leader", None, b"").await.unwrap();

    client.compact(10, None).await.unwrap();
    assert_eq!(store.reclaim_space(true).await.unwrap(), None);
}

#[tokio::test]
async fn without_the_status_the_size_is_estimated() {
    let (server, client) = start_etcd(&[]).await;
    let store = open(&status_proxy::start(server.port, Status::Denied).await);
    overwrite(&client, "other", LONG, 10).await;
    assert_eq!(store.reclaim_space(true).await.unwrap(), None);

    // With heartbeats of this size, that many revisions fill half of the default quota.
    let heartbeat = vec![0; 700_000];
    store.put("member/a/1", None, &heartbeat).await.unwrap();
    let warning = store.reclaim_space(true).await.unwrap().unwrap();
    assert!(warning.contains(SETTING), "{warning}");
}
