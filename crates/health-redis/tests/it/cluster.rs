//! The checks on a cluster of three shards.

use std::time::{Duration, Instant};

use health_checks::distributed::{KeyValue, KeyValueCheck, PubSubCheck};
use health_core::CheckStatus::{Degraded, Unhealthy};
use health_core::{Check, CheckContext, CheckExt, CheckState, Health, Registration, Status};
use health_redis::{ConnectionSource, DatabaseRole, RedisCheck, RedisKeyValue, RedisPubSub, Tls};
use health_testkit::authority::Authority;
use health_testkit::harness::{Monitored, WAIT_LIMIT};
use health_testkit::log::Log;
use health_testkit::server::{Server, free_port};
use redis::cluster_async::ClusterConnection;

use crate::availability::{becomes, run};
use crate::topology::{Cluster, wait_for};
use crate::{connect, connection, execute, tls, url};

/// The slot of this key is 15495, in the last shard.
const KEY: &str = "a";
/// The slot of this key is 3300.
const KEY_OF_FIRST_SHARD: &str = "b";
/// How a message names the shard of [`KEY`].
const LAST_SHARD: &str = "(the shard with slots 10923-16383)";
/// With the default latency limit, a test would assert the speed of the machine.
const NO_LIMIT: Duration = Duration::MAX;

fn store(node: &Server) -> RedisKeyValue {
    RedisKeyValue::connect(&url(node)).unwrap()
}

/// Runs the check so often that its keys meet each shard.
async fn always_passes(check: impl Into<Registration>) {
    let monitored = Monitored::start(check.into().thresholds(1, 1));
    for _ in 0..30 {
        let state = monitored.run_now().await;
        assert!(state.is_healthy(), "{state:?}");
    }
    monitored.stop().await;
}

#[tokio::test]
async fn the_checks_pass_on_a_sound_cluster_and_fail_with_a_dead_shard() {
    let mut nodes = Cluster::start(Vec::new).await.nodes;
    always_passes(KeyValueCheck::new(store(&nodes[0])).limits(NO_LIMIT, NO_LIMIT)).await;
    let broker = RedisPubSub::connect(&url(&nodes[0])).unwrap();
    always_passes(PubSubCheck::new(broker).limits(NO_LIMIT, NO_LIMIT)).await;
    for node in &nodes {
        assert_eq!(
            execute::<u64>(&mut connection(node).await, "DBSIZE").await,
            0
        );
    }

    nodes[2].kill();
    becomes(connect(&nodes[0]), Unhealthy, "CLUSTERDOWN").await;
    let check = || KeyValueCheck::new(store(&nodes[0]));
    becomes(check(), Unhealthy, "CLUSTERDOWN: The cluster is down").await;

    for node in &nodes[..2] {
        run(node, "CONFIG SET cluster-require-full-coverage no").await;
    }
    becomes(connect(&nodes[0]), Degraded, "only some keys").await;

    let monitored = Monitored::start(check());
    let is_refused = |state: &CheckState| state.message().contains("is not accepting connections");
    monitored.run_until("the dead shard", is_refused).await;
    // The check does not flap with the shard of each new key.
    for _ in 0..10 {
        assert!(is_refused(&*monitored.run_now().await));
    }

    nodes[2].restart();
    monitored
        .run_until("the shard", CheckState::is_healthy)
        .await;
    monitored.stop().await;
}

/// A key in another shard needs a new login.
#[tokio::test]
async fn a_changed_password_only_degrades_while_a_connection_is_open() {
    let nodes = Cluster::start(Vec::new).await.nodes;
    let run_on_all = async |command: &str| {
        for node in &nodes {
            run(node, command).await;
        }
    };
    run_on_all("ACL SETUSER app on >first ~* +@all").await;
    let url = format!("redis://app:first@127.0.0.1:{}", nodes[0].port);
    let check = KeyValueCheck::new(RedisKeyValue::connect(&url).unwrap());
    let check = Monitored::start(check.limits(NO_LIMIT, NO_LIMIT).thresholds(1, 1));
    check.run_until("a value", CheckState::is_healthy).await;

    run_on_all("ACL SETUSER app resetpass >second").await;
    let is_rejected = |state: &CheckState| state.message().contains("rejected the login");
    let state = check.run_until("another shard", is_rejected).await;
    assert_eq!(state.status(), Degraded, "{state:?}");

    let _: u64 = execute(&mut connection(&nodes[0]).await, "CLIENT KILL USER app").await;
    assert_eq!(check.run_now().await.status(), Unhealthy);
    check.stop().await;
}

#[tokio::test]
async fn a_key_is_followed_into_a_migrating_slot() {
    let nodes = Cluster::start(Vec::new).await.nodes;
    let (from, to) = (&nodes[2], &nodes[1]);
    for (node, state, other) in [(to, "IMPORTING", from), (from, "MIGRATING", to)] {
        let id: String = execute(&mut connection(other).await, "CLUSTER MYID").await;
        run(node, &format!("CLUSTER SETSLOT 15495 {state} {id}")).await;
    }

    let store = store(&nodes[0]);
    store.put(KEY, b"value").await.unwrap();
    assert_eq!(store.get(KEY).await.unwrap().unwrap(), b"value");
    assert_eq!(execute::<u64>(&mut connection(to).await, "DBSIZE").await, 1);
}

#[tokio::test]
async fn redirections_keep_tls_also_where_nodes_announce_addresses() {
    let authority = Authority::new();
    let files = health_testkit::tls::Files::new(&authority, "localhost");
    let nodes = Cluster::start(|| {
        let mut arguments = tls::arguments(&files, free_port());
        arguments.extend(["--tls-auth-clients", "no", "--tls-cluster", "yes"].map(String::from));
        arguments
    })
    .await
    .nodes;

    let (_, port): (String, u16) =
        execute(&mut connection(&nodes[0]).await, "CONFIG GET tls-port").await;
    let tls = Tls::with_roots_pem(&authority.root).unwrap();
    let source = ConnectionSource::connect_with(&format!("rediss://localhost:{port}"), tls);
    let store = RedisKeyValue::new(source.unwrap());
    always_passes(KeyValueCheck::new(store).limits(NO_LIMIT, NO_LIMIT)).await;
}

/// The service's connection, with the client's defaults.
async fn service_connection(cluster: &Cluster) -> ClusterConnection {
    let client = cluster.client().build().unwrap();
    client.get_async_connection().await.unwrap()
}

/// Runs `check` until it has this status and message. The runs are short, because those that wait
/// for a dead shard use up their time.
async fn reports(check: &RedisCheck, status: Status, words: &str) {
    let begin = Instant::now();
    loop {
        let cx = CheckContext::for_test(Duration::from_millis(500));
        let outcome = check.check(&cx).await;
        if outcome.status() == status && outcome.message().contains(words) {
            return;
        }
        assert!(begin.elapsed() < WAIT_LIMIT, "no {words} in {outcome:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn one_dead_shard_degrades_the_services_connection_and_a_dead_cluster_is_unhealthy() {
    let mut cluster = Cluster::start(Vec::new).await;
    let service = service_connection(&cluster).await;
    let check = RedisCheck::new(service.clone());
    reports(&check, Status::Healthy, "redis responds").await;
    let store = RedisKeyValue::new(service.clone());
    always_passes(KeyValueCheck::new(store).limits(NO_LIMIT, NO_LIMIT)).await;
    let replica = RedisCheck::new(service.clone()).expect_role(DatabaseRole::Replica);
    assert!(Health::new().register(replica).is_err());

    // The cluster has not noticed yet that a shard hangs or is gone.
    cluster.configure("cluster-node-timeout 600000").await;
    cluster.nodes[2].suspend();
    reports(&check, Status::Degraded, LAST_SHARD).await;
    cluster.nodes[2].resume();
    reports(&check, Status::Healthy, "redis responds").await;
    cluster.nodes[2].kill();
    reports(&check, Status::Degraded, LAST_SHARD).await;

    for node in &cluster.nodes[..2] {
        run(node, "CONFIG SET cluster-node-timeout 1000").await;
    }
    reports(&check, Status::Unhealthy, "CLUSTERDOWN").await;

    for node in &cluster.nodes[..2] {
        run(node, "CONFIG SET cluster-require-full-coverage no").await;
    }
    reports(&check, Status::Degraded, "only some keys").await;
    let store = RedisKeyValue::new(service);
    store.put(KEY_OF_FIRST_SHARD, b"value").await.unwrap();

    cluster.nodes[0].kill();
    cluster.nodes[1].kill();
    reports(&check, Status::Unhealthy, "redis").await;
}

#[tokio::test]
async fn the_services_connection_is_healthy_after_a_failover() {
    let mut cluster = Cluster::start(Vec::new).await;
    cluster.add_replica(2, Vec::new()).await;
    let service = service_connection(&cluster).await;
    let check = RedisCheck::new(service.clone()).expect_role(DatabaseRole::Primary);
    reports(&check, Status::Healthy, "redis responds").await;

    cluster.nodes[2].kill();
    wait_for(&cluster.nodes[3], "INFO replication", "role:master").await;
    // The former primary stays dead, and the service is idle.
    reports(&check, Status::Healthy, "redis responds").await;
    let store = RedisKeyValue::new(service);
    store.put(KEY, b"value").await.unwrap();

    // The check now reads the state of the new primary.
    run(&cluster.nodes[3], "CONFIG SET maxmemory 1").await;
    reports(&check, Status::Degraded, &format!("evict {LAST_SHARD}")).await;
    for node in &cluster.nodes[..2] {
        run(node, "CONFIG SET maxmemory 1").await;
    }
    reports(&check, Status::Unhealthy, "maxmemory").await;
}

#[tokio::test]
async fn a_client_that_stays_on_a_frozen_primary_does_not_blame_the_successor() {
    let mut cluster = Cluster::start(Vec::new).await;
    cluster.add_replica(2, Vec::new()).await;
    let check = RedisCheck::new(service_connection(&cluster).await);
    reports(&check, Status::Healthy, "redis responds").await;

    cluster.nodes[2].suspend();
    wait_for(&cluster.nodes[3], "INFO replication", "role:master").await;
    for node in &cluster.nodes[..2] {
        wait_for(node, "CLUSTER INFO", "cluster_state:ok").await;
    }
    reports(&check, Status::Degraded, &format!("in time {LAST_SHARD}")).await;
}

/// A connection as the `app` user, who may use these keys.
async fn restricted_connection(cluster: &Cluster, keys: &str) -> ClusterConnection {
    for node in &cluster.nodes {
        run(
            node,
            &format!("ACL SETUSER app reset on >right +@all {keys}"),
        )
        .await;
    }
    let client = cluster.client().username("app").password("right").build();
    client.unwrap().get_async_connection().await.unwrap()
}

#[tokio::test]
async fn a_user_without_the_key_is_told_once_that_shards_are_not_tested() {
    let cluster = Cluster::start(Vec::new).await;
    let log = Log::default();
    let _capture = log.capture();
    let run_healthy = async |check: &RedisCheck| {
        let outcome = check.check(&CheckContext::for_test(WAIT_LIMIT)).await;
        assert_eq!(outcome.status(), Status::Healthy, "{outcome:?}");
        format!("{:?}", outcome.details()).contains("shards are not tested")
    };
    let assert_one_denial_each = async || {
        for node in &cluster.nodes {
            let errors: String = execute(&mut connection(node).await, "INFO errorstats").await;
            assert!(errors.contains("NOPERM:count=1\r"), "{errors}");
        }
    };

    let check = RedisCheck::new(restricted_connection(&cluster, "~app:*").await);
    for _ in 0..3 {
        assert!(run_healthy(&check).await);
    }
    assert_one_denial_each().await;
    assert_eq!(log.lines_with("shards are not tested").len(), 1);

    // The check notices the privilege after ten minutes.
    restricted_connection(&cluster, "~app:* ~health:*").await;
    assert!(run_healthy(&check).await);
    tokio::time::pause();
    tokio::time::advance(Duration::from_mins(10)).await;
    tokio::time::resume();
    assert!(!run_healthy(&check).await);
    assert_one_denial_each().await;
    assert_eq!(log.lines_with("shards are not tested").len(), 1);
}

#[tokio::test]
async fn the_privileges_of_the_guide_find_a_dead_shard() {
    let mut cluster = Cluster::start(Vec::new).await;
    cluster.configure("cluster-node-timeout 600000").await;
    let rules = "-@all +ping +cluster|slots +exists ~health:*";
    let check = RedisCheck::new(restricted_connection(&cluster, rules).await);
    reports(&check, Status::Healthy, "redis responds").await;

    cluster.nodes[2].kill();
    for _ in 0..3 {
        let outcome = check
            .check(&CheckContext::for_test(Duration::from_millis(500)))
            .await;
        assert_ne!(outcome.status(), Status::Healthy, "{outcome:?}");
    }
}

#[tokio::test]
async fn the_status_commands_of_a_cluster_are_optional() {
    let cluster = Cluster::start(Vec::new).await;
    for node in &cluster.nodes {
        run(node, "ACL SETUSER app on >right +ping +cluster|slots").await;
    }
    let client = cluster.client().username("app").password("right").build();
    let service = client.unwrap().get_async_connection().await.unwrap();
    reports(&RedisCheck::new(service), Status::Healthy, "responds").await;
}
