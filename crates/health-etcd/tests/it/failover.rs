//! One bad member of three is not an outage.

use std::assert_matches;
use std::time::Duration;

use etcd_client::Client;
use futures_util::future::join_all;
use health_checks::distributed::KeyValueCheck;
use health_cluster::{Cluster, Store};
use health_core::{CheckExt, CheckStatus, Health};
use health_etcd::{ConnectionSource, EtcdCheck, EtcdKeyValue, EtcdStore};
use health_testkit::harness::{Monitored, WAIT_LIMIT};
use health_testkit::server::{Server, free_port};
use tokio::time::{sleep, timeout};

use crate::{client, endpoint, member, start, wait_for_leader};

async fn start_three() -> [Server; 3] {
    let peers = ["one", "two", "three"].map(|name| (name, free_port()));
    let servers = peers.map(|(name, _)| {
        Server::start(move |directory, port| member(directory, port, name, &peers))
    });
    join_all(servers.iter().map(wait_for_leader)).await;
    servers
}

fn dedicated(servers: &[Server]) -> ConnectionSource {
    let endpoints: Vec<_> = servers.iter().map(endpoint).collect();
    ConnectionSource::connect(&endpoints.join(",")).unwrap()
}

async fn sources(servers: &[Server]) -> [ConnectionSource; 2] {
    let endpoints: Vec<_> = servers.iter().map(endpoint).collect();
    let shared = Client::connect(endpoints, None).await.unwrap();
    [dedicated(servers), shared.into()]
}

async fn checks(servers: &[Server]) -> Vec<Monitored> {
    let etcd = |source| Monitored::start(EtcdCheck::new(source).thresholds(1, 1));
    let key_value =
        |source| Monitored::start(KeyValueCheck::new(EtcdKeyValue::new(source)).thresholds(1, 1));
    let mut checks = Vec::from(sources(servers).await.map(etcd));
    checks.extend(sources(servers).await.map(key_value));
    checks
}

async fn assert_no_run_fails(checks: &[Monitored]) {
    for _ in 0..5 {
        for state in join_all(checks.iter().map(Monitored::run_now)).await {
            // A slow round trip degrades the key-value check.
            assert_matches!(
                state.status(),
                CheckStatus::Healthy | CheckStatus::Degraded,
                "{state:?}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn checks_pass_while_any_member_is_frozen_or_killed() {
    let mut servers = start_three().await;
    let checks = checks(&servers).await;

    for server in &servers {
        server.suspend();
        assert_no_run_fails(&checks).await;
        server.resume();
        wait_for_leader(server).await;
    }

    for server in &mut servers {
        server.kill();
        assert_no_run_fails(&checks).await;
        server.restart();
        wait_for_leader(server).await;
    }
}

/// A member whose peers have ended behaves like a partitioned one. A second cluster is the
/// majority.
#[tokio::test(flavor = "multi_thread")]
async fn checks_pass_while_a_member_has_no_quorum() {
    let majority = start(&[]);
    wait_for_leader(&majority).await;
    let [isolated, peers @ ..] = start_three().await;
    drop(peers);
    let servers = [isolated, majority];
    assert_no_run_fails(&checks(&servers).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_a_quorum_serves_no_stale_record() {
    let [isolated, peers @ ..] = start_three().await;
    let servers = [isolated];
    let store = EtcdStore::new(dedicated(&servers), "shop");
    store.get("leader").await.unwrap();

    drop(peers);
    store.get("leader").await.unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_keeps_its_epoch_while_any_member_is_frozen() {
    let servers = start_three().await;
    servers[0].suspend();

    // The shortest lease that the store's documentation recommends.
    let lease = Duration::from_secs(8);
    let mut leaders = Vec::new();
    for (source, name) in sources(&servers)
        .await
        .into_iter()
        .zip(["dedicated", "shared"])
    {
        let health = Health::builder().node_id(name).build();
        health.start().unwrap();
        let cluster = Cluster::builder(&health)
            .lease(lease)
            .join(EtcdStore::new(source, name))
            .await
            .unwrap();

        let mut leadership = cluster.watch_leadership();
        let elected = timeout(WAIT_LIMIT, leadership.wait_for(Option::is_some));
        let epoch = *elected.await.unwrap().unwrap();
        leaders.push((name, cluster, epoch, health));
    }

    servers[0].resume();
    for server in servers.iter().cycle().skip(1).take(3) {
        join_all(servers.iter().map(wait_for_leader)).await;
        server.suspend();
        sleep(lease).await;
        for (name, cluster, epoch, _) in &leaders {
            assert_eq!(cluster.epoch(), *epoch, "{name}");
        }
        server.resume();
    }
}

/// The servers are separate clusters, so that a response shows which of them was used.
#[tokio::test]
async fn calls_that_are_dropped_together_skip_one_member() {
    let servers = [start(&[]), start(&[])];
    join_all(servers.iter().map(wait_for_leader)).await;
    let mut second = client(&servers[1]).await;
    second
        .put("health-cluster/shop/key", "", None)
        .await
        .unwrap();
    let store = EtcdStore::new(dedicated(&servers), "shop");

    servers[0].suspend();
    // Each call is dropped before its second attempt.
    let get = || timeout(Duration::from_millis(50), store.get("key"));
    let moved = async { while !matches!(tokio::join!(get(), get()), (Ok(Ok(Some(_))), _)) {} };
    timeout(WAIT_LIMIT, moved).await.unwrap();
}
