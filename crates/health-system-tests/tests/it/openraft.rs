//! A real cluster of three nodes in this process. Followers and leaders are cut off, and the leader
//! changes.

mod monitored;
mod network;
mod store;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use health_lag::openraft::OpenraftLeader;
use health_lag::{Condition, Level};
use health_testkit::lag::{MISSING, Pager, Polled, Routed};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Config, Raft};

use monitored::{MonitoredFollower, has, is_normal};
use network::Router;
use store::{INSTALLATION, Store};

openraft::declare_raft_types!(Types: D = u64, R = (), Node = ());

type RaftNode = Raft<Types, Store>;

/// Starts three nodes, and makes `voters` a cluster.
async fn cluster_of(voters: &[u64]) -> Router {
    let config = Config {
        heartbeat_interval: 50,
        election_timeout_min: 300,
        election_timeout_max: 600,
        ..Config::default()
    };
    let config = Arc::new(config.validate().unwrap());
    let router = Router::default();
    for id in 1..=3 {
        let store = Store::default();
        let node = RaftNode::new(id, config.clone(), router.network(id), store.clone(), store);
        router.add(id, node.await.unwrap());
    }
    let voters = voters.iter().copied().collect::<BTreeSet<_>>();
    router.node(1).initialize(voters).await.unwrap();
    router
}

async fn cluster() -> Router {
    cluster_of(&[1, 2, 3]).await
}

async fn write(node: &RaftNode, entries: u64) {
    for serial in 0..entries {
        node.client_write(serial).await.unwrap();
    }
}

/// Writes to the leader, and waits until the follower has confirmed all entries. An entry that is
/// in flight when the follower is cut off would count as lag.
async fn replicate(leader: &RaftNode, entries: u64, follower: u64) {
    write(leader, entries).await;
    let last = leader.client_write(entries).await.unwrap().log_id;
    leader
        .wait(None)
        .metrics(
            |metrics| {
                let replication = metrics.replication.as_ref().unwrap();
                replication[&follower] >= Some(last)
            },
            "the follower has everything",
        )
        .await
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn followers_of_a_real_cluster() {
    let router = cluster().await;
    let first = router.elect().await;
    let [one, two] = [first % 3 + 1, (first + 1) % 3 + 1];
    // Polls a node for what it reports about a follower.
    let poll = |node: u64, follower: u64| {
        let source = OpenraftLeader::new(router.node(node).metrics());
        Polled::new(follower.to_string(), source.silence(Duration::from_secs(2)))
    };
    let leader = router.node(first);
    replicate(&leader, 20, one).await;
    for follower in [one, two] {
        poll(first, follower).caught_up().await;
        // A follower reports no followers.
        poll(follower, first).unknown(MISSING).await;
    }

    router.cut(one);
    write(&leader, 50).await;
    let sample = poll(first, one)
        .sample("a follower that is cut off", |sample| sample.behind() == 50)
        .await;
    write(&leader, 50).await;
    let later = poll(first, one)
        .sample("a larger lag", |sample| sample.behind() == 100)
        .await;
    assert_eq!(later.applied, sample.applied);
    poll(first, two).caught_up().await;
    router.reconnect(one);
    let back = poll(first, one).caught_up().await;
    assert!(back.applied > later.applied);

    // The leader is cut off, and another one is elected in a later term.
    router.cut(first);
    poll(first, one).unknown("quorum").await;
    let second = router.elect().await;
    assert_ne!(second, first);
    write(&router.node(second), 10).await;
    let other = 6 - first - second;
    let sample = poll(second, other).caught_up().await;
    assert!(sample.epoch > back.epoch);
    // A follower that has never answered this leader has no data.
    poll(second, first)
        .unknown("has not confirmed an entry of this leader yet")
        .await;
    router.reconnect(first);
    poll(second, first).caught_up().await;
    poll(first, other).unknown(MISSING).await;

    router.node(second).shutdown().await.unwrap();
    poll(second, other).unknown("the raft node").await;
    for id in [first, other] {
        router.node(id).shutdown().await.unwrap();
    }
}

/// A follower that is cut off is stalled. A leader that is cut off has no data about its followers.
#[tokio::test(start_paused = true)]
async fn states_of_a_real_cluster() {
    let router = cluster().await;
    let first = router.elect().await;
    let one = first % 3 + 1;
    let leader = router.node(first);
    let follower = MonitoredFollower::new(one.to_string());
    let source = |id: u64| {
        let leader = OpenraftLeader::new(router.node(id).metrics());
        leader.silence(Duration::from_secs(1))
    };
    let polling = follower.poll(source(first));
    replicate(&leader, 20, one).await;
    follower.becomes("a normal lag", is_normal).await;
    let reads = Routed::start(one.to_string(), source(first));
    reads.listed().await;

    router.cut(one);
    write(&leader, 50).await;
    reads.assert_lacks_write().await;
    follower
        .becomes("a stall", |status| {
            has(Condition::Stalled)(status)
                && status.level == Level::Warning
                && status.behind == Some(50)
        })
        .await;
    router.reconnect(one);
    follower.becomes("the end of the stall", is_normal).await;

    // The last known lag was zero. It no longer counts.
    router.cut(first);
    let reason = "quorum";
    let status = follower.becomes("no data", has(Condition::NoData)).await;
    assert!(!status.is_proven());
    follower
        .becomes(reason, |status| status.explain().contains(reason))
        .await;
    follower.assert_no_sample(&polling).await;
    polling.stop().await;

    // The new leader reports the remaining follower.
    let second = router.elect().await;
    let other = MonitoredFollower::new((6 - first - second).to_string());
    let polling = other.poll(source(second));
    write(&router.node(second), 10).await;
    other
        // After the second sample the interval is known, and missing samples are noticed sooner.
        .becomes("a normal lag behind the new leader", |status| {
            is_normal(status) && status.samples >= 2
        })
        .await;
    router.node(second).shutdown().await.unwrap();
    let status = other.becomes("no data", has(Condition::NoData)).await;
    assert!(status.explain().contains("the raft node"), "{status:?}");
    polling.stop().await;
    for id in [first, 6 - first - second] {
        router.node(id).shutdown().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_follower_is_stalled_only_while_it_is_cut_off() {
    let router = cluster().await;
    let first = router.elect().await;
    let [one, two] = [first % 3 + 1, (first + 1) % 3 + 1];
    let monitor = |id: u64| {
        let follower = MonitoredFollower::new(id.to_string());
        let source = OpenraftLeader::new(router.node(first).metrics());
        let polling = follower.poll(source.silence(Duration::from_secs(1)));
        (follower, polling)
    };
    let [(cut, _polling), (connected, _other_polling)] = [one, two].map(monitor);
    replicate(&router.node(first), 5, one).await;
    cut.becomes("a normal lag", is_normal).await;

    router.cut(one);
    let status = cut.becomes("a stall", has(Condition::Stalled)).await;
    assert_eq!(status.behind, Some(0));
    assert!(is_normal(&connected.status()), "{:?}", connected.status());
    router.reconnect(one);
    cut.becomes("the end of the stall", is_normal).await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_installs_a_snapshot_has_not_stopped() {
    let router = cluster().await;
    let first = router.elect().await;
    let (leader, one) = (router.node(first), first % 3 + 1);
    let source = OpenraftLeader::new(leader.metrics()).silence(Duration::from_secs(1));
    let follower = Polled::new(one.to_string(), source);
    replicate(&leader, 5, one).await;
    router.cut(one);
    write(&leader, 20).await;
    follower.sample("a stop", |sample| sample.stopped).await;

    leader.trigger().snapshot().await.unwrap();
    let wait = leader.wait(None);
    let built = wait.metrics(|metrics| metrics.snapshot.is_some(), "a snapshot");
    let snapshot = built.await.unwrap().snapshot;
    let index = snapshot.unwrap().index();
    leader.trigger().purge_log(index).await.unwrap();
    wait.purged(snapshot, "a purged log").await.unwrap();
    router.reconnect(one);
    tokio::time::sleep(INSTALLATION / 2).await;
    let sample = follower.sample("any sample", |_| true).await;
    assert!(sample.behind() == 20 && !sample.stopped, "{sample:?}");
    follower.caught_up().await;
}

/// If no learner of the only voter responds, the leader itself may hang.
#[tokio::test(start_paused = true)]
async fn a_learner_is_blamed_only_while_another_responds() {
    let router = cluster_of(&[1]).await;
    let leader = router.node(router.elect().await);
    let source = OpenraftLeader::new(leader.metrics()).silence(Duration::from_secs(1));
    let learner = Polled::new("2", source);
    tokio::time::sleep(Duration::from_secs(5)).await;
    learner.unknown(MISSING).await;

    for id in [2, 3] {
        leader.add_learner(id, (), true).await.unwrap();
    }
    learner.caught_up().await;
    leader.runtime_config().heartbeat(false);
    learner.unknown("the leader sends no heartbeats").await;
    leader.runtime_config().heartbeat(true);
    learner.sample("a response", |sample| !sample.stopped).await;
    router.cut(2);
    learner.sample("a stop", |sample| sample.stopped).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_elected_again_raises_no_alert() {
    let router = cluster().await;
    let first = router.elect().await;
    let pager =
        Pager::older_than_its_limit(OpenraftLeader::new(router.node(first).metrics())).await;
    for next in [first % 3 + 1, first] {
        for elections in (0..).take_while(|_| router.leader() != Some(next)) {
            assert!(elections < 100, "node {next} is not elected");
            router.node(next).trigger().elect(false).await.unwrap();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        pager.check_says("healthy").await;
    }
    pager.assert_quiet();
}

/// The membership lists the addresses of the nodes, which may hold credentials.
#[tokio::test(start_paused = true)]
async fn debug_hides_the_membership() {
    let metrics = cluster().await.node(1).metrics();
    assert!(format!("{:?}", *metrics.borrow_watched()).contains("membership"));
    let text = format!("{:?}", OpenraftLeader::new(metrics));
    assert!(!text.contains("membership"), "{text}");
}
