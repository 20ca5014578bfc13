//! The checks on a cluster of three shards.

use std::time::Duration;

use health_checks::distributed::{KeyValue, KeyValueCheck, PubSubCheck};
use health_core::CheckStatus::{Degraded, Healthy, Unhealthy};
use health_core::{CheckExt, CheckState, Registration};
use health_redis::{ConnectionSource, RedisKeyValue, RedisPubSub, Tls};
use health_testkit::authority::Authority;
use health_testkit::harness::Monitored;
use health_testkit::server::{Server, free_port};

use crate::availability::{becomes, run};
use crate::{command, connect, connection, execute, tls, url};

/// The slot of this key is 15495, in the last shard.
const KEY: &str = "a";
/// With the default latency limit, a test would assert the speed of the machine.
const NO_LIMIT: Duration = Duration::MAX;

/// Starts a cluster whose nodes also have `arguments`, and waits until it serves all slots.
async fn start(arguments: impl Fn() -> Vec<String>) -> Vec<Server> {
    let mut nodes: Vec<Server> = Vec::new();
    let buses = [free_port(), free_port(), free_port()];
    for (slots, bus) in ["0 5460", "5461 10922", "10923 16383"]
        .into_iter()
        .zip(buses)
    {
        let arguments = arguments();
        let node = Server::start(move |directory, port| {
            let mut command = command(directory, port, &["--cluster-enabled", "yes"]);
            command.args(["--cluster-node-timeout", "1000"]);
            command.args(["--cluster-port", &bus.to_string()]);
            command.args(&arguments);
            command
        });

        run(
            &node,
            &format!("CLUSTER SET-CONFIG-EPOCH {}", nodes.len() + 1),
        )
        .await;
        run(&node, &format!("CLUSTER ADDSLOTSRANGE {slots}")).await;
        for (other, bus) in nodes.iter().zip(buses) {
            let meet = format!("CLUSTER MEET 127.0.0.1 {} {bus}", other.port);
            run(&node, &meet).await;
        }
        nodes.push(node);
    }

    for node in &nodes {
        becomes(connect(node), Healthy, "responds").await;
    }
    nodes
}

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
    let mut nodes = start(Vec::new).await;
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
    let nodes = start(Vec::new).await;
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
    let nodes = start(Vec::new).await;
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
    let nodes = start(|| {
        let mut arguments = tls::arguments(&files, free_port());
        arguments.extend(["--tls-auth-clients", "no", "--tls-cluster", "yes"].map(String::from));
        arguments
    })
    .await;

    let (_, port): (String, u16) =
        execute(&mut connection(&nodes[0]).await, "CONFIG GET tls-port").await;
    let tls = Tls::with_roots_pem(&authority.root).unwrap();
    let source = ConnectionSource::connect_with(&format!("rediss://localhost:{port}"), tls);
    let store = RedisKeyValue::new(source.unwrap());
    always_passes(KeyValueCheck::new(store).limits(NO_LIMIT, NO_LIMIT)).await;
}
