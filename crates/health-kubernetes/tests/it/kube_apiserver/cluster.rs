//! Whole clusters on the API server.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use health_cluster::{Cluster, ClusterBuilder, Store, keys};
use health_core::integration::extensions::extension_command;
use health_core::{CheckStatus, Health, Probe};
use health_kubernetes::{EndpointSlices, KubernetesStore};
use health_testkit::cluster::{shares_configuration, survives_outages};
use health_testkit::harness::{connections, pass, until_async};
use kube::api::ListParams;
use kube::client::ClientBuilder;
use serde_json::json;
use tokio::time::{Instant, sleep};
use tower::util::MapRequestLayer;

use super::server::{ApiServer, CONFIG_MAPS, LEASES, Namespace, SLICES, wait_for};

const SECOND: Duration = Duration::from_secs(1);

struct Pod {
    health: Health,
    cluster: Cluster,
}

impl Pod {
    async fn start(
        name: &str,
        store: KubernetesStore,
        options: fn(ClusterBuilder) -> ClusterBuilder,
    ) -> Self {
        let health = Health::builder().node_id(name).build();
        health.start().unwrap();
        let cluster = options(Cluster::builder(&health))
            .join(store)
            .await
            .unwrap();
        Self { health, cluster }
    }

    fn is_healthy(&self) -> bool {
        self.health.check_state("cluster").unwrap().is_healthy()
    }

    async fn wait_until_leader(&self) {
        until_async("a healthy leader", || {
            self.cluster.is_leader() && self.is_healthy()
        })
        .await;
    }
}

#[tokio::test]
async fn a_cluster_survives_a_frozen_and_a_restarted_server() {
    let namespace = Namespace::on(ApiServer::start().await, "outages", &[LEASES]).await;
    let mut server = namespace.server.process.lock().await;
    let pod = Pod::start("a", namespace.store("shop"), |builder| {
        builder.lease(SECOND * 2).interval(SECOND / 2)
    })
    .await;
    pod.wait_until_leader().await;
    let (epoch, before) = (pod.cluster.epoch(), connections(server.port));

    server.suspend();
    until_async("the failure", || {
        !pod.is_healthy() && !pod.cluster.is_leader()
    })
    .await;
    assert!(pod.health.verdict(Probe::Ready).passing);
    // Dropped calls close their connections. The election and the heartbeats have one call each in
    // flight.
    until_async("connections to close", || {
        connections(server.port) <= before + 2
    })
    .await;
    server.resume();

    survives_outages(&mut server, Arc::new(namespace.store("other"))).await;
    pod.wait_until_leader().await;
    assert!(pod.cluster.epoch() > epoch);
}

#[tokio::test]
async fn the_lease_role_suffices_and_each_cluster_shows_its_leader() {
    let namespace = Namespace::new("leaders", &[LEASES]).await;
    let holder = async |name| {
        let lease = namespace.leases().get(name).await.unwrap();
        lease.spec.unwrap().holder_identity.unwrap_or_default()
    };

    let a = Pod::start("a", namespace.store("shop"), |builder| builder).await;
    a.wait_until_leader().await;
    let b = Pod::start("b", namespace.store("shop"), |builder| builder).await;
    let other = Pod::start("other", namespace.store("mail"), |builder| builder).await;
    other.wait_until_leader().await;
    assert_eq!([&b, &other].map(|pod| pod.cluster.members().len()), [2, 1]);
    assert_eq!(holder("health.shop.leader").await, "a");

    a.health.stop().await;
    b.wait_until_leader().await;
    assert_eq!(holder("health.shop.leader").await, "b");

    b.health.stop().await;
    assert_eq!(holder("health.shop.leader").await, "");
    assert_eq!(holder("health.mail.leader").await, "other");
}

#[tokio::test]
async fn members_share_their_configuration() {
    let namespace = Namespace::new("config", &[LEASES, CONFIG_MAPS]).await;
    shares_configuration(async || namespace.store("shop")).await;
}

#[tokio::test]
async fn commands_reach_other_members_and_the_audit_log_verifies() {
    let namespace = Namespace::new("admin", &[LEASES, CONFIG_MAPS]).await;
    let start = |name| {
        Pod::start(name, namespace.store("shop"), |builder| {
            builder.interval(SECOND * 2).audit_key([7; 16])
        })
    };
    let a = start("a").await;
    a.wait_until_leader().await;
    let b = start("b").await;
    until_async("both members", || a.cluster.members().len() == 2).await;

    let command = |name| extension_command(&a.health, name).unwrap();
    let request = json!({"on": true, "member": "b"});
    command("maintenance").run("ann", request).await.unwrap();
    assert!(!b.health.verdict(Probe::Ready).passing);

    command("audit-verify").run("ann", json!({})).await.unwrap();
    let log = command("audit-show").run("ann", json!({})).await.unwrap();
    assert_eq!(log[0]["what"], "leader-change");
}

#[tokio::test]
async fn the_leases_of_stopped_and_crashed_pods_are_deleted() {
    let namespace = Namespace::new("cleanup", &[LEASES]).await;
    // Long timeouts, because the test skips 10 minutes.
    let start = |name| {
        Pod::start(name, namespace.store("shop"), |builder| {
            builder.lease(SECOND * 600).interval(SECOND * 100)
        })
    };
    let members = ListParams::default().labels("health-cluster/group=member");
    let count = async || namespace.leases().list(&members).await.unwrap().items.len();

    let leader = start("leader").await;
    leader.wait_until_leader().await;
    let (stopped, crashed) = (start("stopped").await, start("crashed").await);
    crashed.health.detach("cluster");
    tokio::join!(stopped.health.stop(), crashed.health.stop());
    assert_eq!(count().await, 2);

    wait_for("the deletion", async || {
        pass(SECOND * 10).await;
        count().await == 1
    })
    .await;
}

#[tokio::test]
async fn a_leader_that_may_not_delete_is_degraded_and_keeps_leading() {
    let namespace = Namespace::new("no-cleanup", &[&LEASES.replace(", delete]", "]")]).await;
    let start = |name| {
        Pod::start(name, namespace.store("shop"), |builder| {
            builder.interval(SECOND)
        })
    };
    let leader = start("leader").await;
    leader.wait_until_leader().await;
    let epoch = leader.cluster.epoch();

    // Its successor shows that the first process is gone, even if that wrote no last heartbeat.
    start("restarted").await.health.stop().await;
    let _successor = start("restarted").await;
    until_async("the missing permission", || {
        let check = leader.health.check_state("cluster").unwrap();
        check.status() == CheckStatus::Degraded && check.message().contains("cannot delete leases")
    })
    .await;
    assert_eq!(leader.cluster.epoch(), epoch);
}

/// With two members, a single successor watches the lease. Nine members use a summary.
#[tokio::test]
async fn a_quiet_member_sends_at_most_one_request_a_second() {
    let namespace = Namespace::new("quiet", &[LEASES, CONFIG_MAPS, SLICES]).await;
    let mut pods = Vec::new();
    for (cluster, size) in [("small", 2), ("large", 9)] {
        for number in 0..size {
            let requests = Arc::new(AtomicU32::new(0));
            let counter = Arc::clone(&requests);
            let count = MapRequestLayer::new(move |request| {
                counter.fetch_add(1, Ordering::Relaxed);
                request
            });
            let client = ClientBuilder::try_from(namespace.config()).unwrap();
            let client = client.with_layer(&count).build();

            let store = KubernetesStore::new(client.clone(), cluster);
            let pod = Pod::start(&format!("{cluster}-{number}"), store, |builder| {
                builder.audit_key([7; 16])
            })
            .await;
            pod.cluster
                .expect_members(EndpointSlices::new(client, cluster));
            pod.cluster
                .register_config("size", |_: &u32| Ok(()))
                .await
                .unwrap();
            pods.push((pod, requests));
        }
    }

    let store = namespace.store("large");
    wait_for("the summary", async || {
        store.get(keys::SUMMARY).await.unwrap().is_some()
    })
    .await;
    // The start causes further requests, until every member has read the heartbeats of the others.
    sleep(store.timings().interval * 2).await;

    let begin = Instant::now();
    for (_, requests) in &pods {
        requests.store(0, Ordering::Relaxed);
    }
    sleep(SECOND * 20).await;
    for (pod, requests) in &pods {
        let rate = f64::from(requests.load(Ordering::Relaxed)) / begin.elapsed().as_secs_f64();
        println!("{:?}: {rate:.2} requests a second", pod.cluster);
        assert!(rate > 0.0 && rate <= 1.0 && pod.is_healthy());
    }
}
