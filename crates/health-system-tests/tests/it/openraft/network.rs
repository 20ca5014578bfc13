//! Connects the nodes by calls within the process, and cuts them off from each other.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::sync::{Arc, Mutex};

use health_testkit::harness::eventually;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};

use super::{RaftNode, Types};

/// The nodes, and the ids of those that are cut off from the others.
#[derive(Clone, Default)]
pub(super) struct Router {
    nodes: Arc<Mutex<BTreeMap<u64, RaftNode>>>,
    cut: Arc<Mutex<HashSet<u64>>>,
}

impl Router {
    pub(super) fn add(&self, id: u64, node: RaftNode) {
        self.nodes.lock().unwrap().insert(id, node);
    }

    pub(super) fn node(&self, id: u64) -> RaftNode {
        self.nodes.lock().unwrap().get(&id).unwrap().clone()
    }

    pub(super) fn network(&self, from: u64) -> ChannelFactory {
        let router = self.clone();
        ChannelFactory { from, router }
    }

    pub(super) fn cut(&self, id: u64) {
        self.cut.lock().unwrap().insert(id);
    }

    pub(super) fn reconnect(&self, id: u64) {
        self.cut.lock().unwrap().remove(&id);
    }

    /// Waits until one of the nodes that are not cut off leads, and returns its id. It stays the
    /// leader: elections are turned off afterwards, because a node that is cut off would start one.
    pub(super) async fn elect(&self) -> u64 {
        self.allow_elections(true);
        eventually("a leader", || self.leader().is_none().then_some(())).await;
        self.allow_elections(false);
        self.leader().unwrap()
    }

    /// The leader among the nodes that are not cut off.
    pub(super) fn leader(&self) -> Option<u64> {
        (1..=3).find(|id| {
            let metrics = self.node(*id).metrics().borrow_watched().clone();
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
pub(super) struct ChannelFactory {
    from: u64,
    router: Router,
}

impl RaftNetworkFactory<Types> for ChannelFactory {
    type Network = Channel;

    async fn new_client(&mut self, target: u64, (): &()) -> Channel {
        Channel {
            ends: [self.from, target],
            router: self.router.clone(),
        }
    }
}

/// The connection from one node to another.
pub(super) struct Channel {
    ends: [u64; 2],
    router: Router,
}

impl Channel {
    fn target(&self) -> Result<RaftNode, Unreachable<Types>> {
        let cut = self.router.cut.lock().unwrap();
        if self.ends.iter().any(|end| cut.contains(end)) {
            let error = io::Error::from(io::ErrorKind::HostUnreachable);
            return Err(Unreachable::new(&error));
        }
        Ok(self.router.node(self.ends[1]))
    }
}

#[expect(clippy::needless_pass_by_value, reason = "passed to `map_err`")]
fn unreachable(error: RaftError<Types>) -> RPCError<Types> {
    Unreachable::new(&error).into()
}

impl RaftNetworkV2<Types> for Channel {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let response = self.target()?.append_entries(rpc).await;
        response.map_err(unreachable)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.target()?.vote(rpc).await.map_err(unreachable)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, ()>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let response = self.target()?.install_full_snapshot(vote, snapshot).await;
        response.map_err(|error| Unreachable::new(&error).into())
    }
}
