//! A real cluster of three nodes in this process, with the store that `openraft` has for tests.
//! Followers and leaders are cut off, and the leader changes.

mod monitored;

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_lag::openraft::OpenraftLeader;
use health_lag::{Condition, Level};
use health_testkit::harness::eventually;
use health_testkit::lag::{MISSING, Pager, Polled, Routed};
use openraft::error::{InstallSnapshotError, RPCError, RaftError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::storage::Adaptor;
use openraft::{Config, Raft, RaftNetwork, RaftNetworkFactory};
use openraft_memstore::{ClientRequest, IntoMemClientRequest, MemStore, TypeConfig};

use monitored::{MonitoredFollower, has, is_normal};

type RaftNode = Raft<TypeConfig>;
type NetworkError<E> = RPCError<u64, (), RaftError<u64, E>>;

/// The nodes, and the ids of those that are cut off from the others.
#[derive(Clone, Default)]
struct Router {
    nodes: Arc<Mutex<BTreeMap<u64, RaftNode>>>,
    cut: Arc<Mutex<HashSet<u64>>>,
}

impl Router {
    fn node(&self, id: u64) -> RaftNode {
        self.nodes.lock().unwrap().get(&id).unwrap().clone()
    }

    fn cut(&self, id: u64) {
        self.cut.lock().unwrap().insert(id);
    }

    fn reconnect(&self, id: u64) {
        self.cut.lock().unwrap().remove(&id);
    }

    /// Waits until one of the nodes that are not cut off leads, and returns its id. It stays the
    /// leader: elections are turned off afterwards, because a node that is cut off would start one.
    async fn elect(&self) -> u64 {
        self.allow_elections(true);
        eventually("a leader", || self.leader().is_none().then_some(())).await;
        self.allow_elections(false);
        self.leader().unwrap()
    }

    /// The leader among the nodes that are not cut off.
    fn leader(&self) -> Option<u64> {
        (1..=3).find(|id| {
            let metrics = self.node(*id).metrics().borrow().clone();
            let leads = metrics.current_leader == Some(*id) && metrics.replication.is_some();
            leads && !self.cut.lock().unwrap().contains(id)
        })
    }

    fn allow_elections(&self, allowed: bool) {
        for node in self.nodes.lock().unwrap().values() {
            node.runtime_config().elect(allowed);
        }
    }
}

/// Connects one node to the others.
struct ChannelFactory {
    from: u64,
    router: Router,
}

impl RaftNetworkFactory<TypeConfig> for ChannelFactory {
    type Network = Channel;

    async fn new_client(&mut self, target: u64, (): &()) -> Channel {
        Channel {
            ends: [self.from, target],
            router: self.router.clone(),
        }
    }
}

/// The connection from one node to another.
struct Channel {
    ends: [u64; 2],
    router: Router,
}

impl Channel {
    #[expect(clippy::result_large_err, reason = "the trait requires this error")]
    fn target<E: std::error::Error>(&self) -> Result<RaftNode, NetworkError<E>> {
        let cut = self.router.cut.lock().unwrap();
        if self.ends.iter().any(|end| cut.contains(end)) {
            let error = io::Error::from(io::ErrorKind::HostUnreachable);
            return Err(RPCError::Unreachable(Unreachable::new(&error)));
        }
        Ok(self.router.node(self.ends[1]))
    }
}

#[expect(clippy::needless_pass_by_value, reason = "passed to `map_err`")]
fn unreachable<E: std::error::Error>(error: RaftError<u64, E>) -> NetworkError<E> {
    let text = io::Error::other(error.to_string());
    RPCError::Unreachable(Unreachable::new(&text))
}

impl RaftNetwork<TypeConfig> for Channel {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RPCError<u64, (), RaftError<u64>>> {
        self.target()?
            .append_entries(rpc)
            .await
            .map_err(unreachable)
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, RPCError<u64, (), RaftError<u64, InstallSnapshotError>>>
    {
        self.target()?
            .install_snapshot(rpc)
            .await
            .map_err(unreachable)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        _: RPCOption,
    ) -> Result<VoteResponse<u64>, RPCError<u64, (), RaftError<u64>>> {
        self.target()?.vote(rpc).await.map_err(unreachable)
    }
}

/// Starts three nodes, and makes them a cluster.
async fn cluster() -> Router {
    let config = Config {
        heartbeat_interval: 50,
        election_timeout_min: 300,
        election_timeout_max: 600,
        ..Config::default()
    };
    let config = Arc::new(config.validate().unwrap());
    let router = Router::default();
    for id in 1..=3 {
        let (log, machine) = Adaptor::new(Arc::new(MemStore::new()));
        let network = ChannelFactory {
            from: id,
            router: router.clone(),
        };
        let node = RaftNode::new(id, config.clone(), network, log, machine)
            .await
            .unwrap();
        router.nodes.lock().unwrap().insert(id, node);
    }
    let members = std::collections::BTreeSet::from([1, 2, 3]);
    router.node(1).initialize(members).await.unwrap();
    router
}

async fn write(node: &RaftNode, entries: u64) {
    for serial in 0..entries {
        let request = ClientRequest::make_request("test", serial);
        node.client_write(request).await.unwrap();
    }
}

/// Writes to the leader, and waits until the follower has confirmed all entries. An entry that is
/// in flight when the follower is cut off would count as lag.
async fn replicate(leader: &RaftNode, entries: u64, follower: u64) {
    write(leader, entries).await;
    let request = ClientRequest::make_request("test", entries);
    let last = leader.client_write(request).await.unwrap().log_id;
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
        .unknown("has not responded to this leader yet")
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
async fn a_leader_that_is_elected_again_raises_no_alert() {
    let router = cluster().await;
    let first = router.elect().await;
    let pager =
        Pager::older_than_its_limit(OpenraftLeader::new(router.node(first).metrics())).await;
    for next in [first % 3 + 1, first] {
        for elections in (0..).take_while(|_| router.leader() != Some(next)) {
            assert!(elections < 100, "node {next} is not elected");
            router.node(next).trigger().elect().await.unwrap();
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
    assert!(format!("{metrics:?}").contains("membership"));
    let text = format!("{:?}", OpenraftLeader::new(metrics));
    assert!(!text.contains("membership"), "{text}");
}
