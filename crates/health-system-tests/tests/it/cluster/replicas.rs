//! Processes of `cluster_node` that meet in one store.

use std::process::Command;

use health_testkit::harness::until;
use health_testkit::server::Server;
use serde_json::Value;
use tempfile::NamedTempFile;

use crate::process::{binary, get};

/// The leader on which all replicas agree.
pub(crate) struct Leader {
    id: String,
    pub(crate) epoch: u64,
}

pub(crate) struct Replicas(pub(crate) Vec<Replica>);

pub(crate) struct Replica {
    id: &'static str,
    pub(crate) process: Server,
    /// While it exists, the critical `db` check passes, which has a budget.
    pub(crate) database: NamedTempFile,
}

impl Replicas {
    /// Starts three.
    pub(crate) fn start(store: &str, lease: &'static str) -> Self {
        Self::start_with(store, lease, |_| ())
    }

    /// Starts three, after `change` has changed their commands.
    pub(crate) fn start_with(
        store: &str,
        lease: &'static str,
        change: impl Fn(&mut Command) + Clone + Send + 'static,
    ) -> Self {
        let replicas = ["a", "b", "c"].map(|id| {
            let (store, change) = (store.to_owned(), change.clone());
            let database = NamedTempFile::new().unwrap();
            let check = format!("db={}:critical:budget", database.path().display());
            let process = Server::start(move |_, port| {
                let mut node = Command::new(binary("cluster_node"));
                node.args(["--id", id, "--store", &store, "--lease", lease])
                    .args(["--interval", "1s"])
                    .args(["--listen", &format!("127.0.0.1:{port}")])
                    .args(["--peer-listen", "127.0.0.1:0", "--file-check", &check]);
                change(&mut node);
                node
            });
            Replica {
                id,
                process,
                database,
            }
        });
        until("the first results", || are_ready(&replicas) == [true; 3]);
        Self(replicas.into())
    }

    /// Waits until all replicas agree that one of them leads, in a later epoch than `epoch`.
    pub(crate) fn leader_after(&self, epoch: u64) -> Leader {
        let mut leader = None;
        until("a leader on which all replicas agree", || {
            let mut leaders: Vec<_> = self.0.iter().map(Replica::leader).collect();
            leaders.dedup();
            leader = leaders.pop().flatten().filter(|(id, later)| {
                leaders.is_empty()
                    && *later > epoch
                    && self.0.iter().any(|replica| replica.id == id)
            });
            leader.is_some()
        });
        let (id, epoch) = leader.unwrap();
        Leader { id, epoch }
    }

    /// Waits until each replica lists all of them.
    pub(crate) fn wait_until_acquainted(&self) {
        until("a complete list of members", || {
            self.0.iter().all(|replica| {
                let state = replica.get("/health/cluster").1;
                state.matches("\"seen\":").count() == self.0.len()
            })
        });
    }

    pub(crate) fn take(&mut self, leader: &Leader) -> Replica {
        let index = self.0.iter().position(|replica| replica.id == leader.id);
        self.0.remove(index.unwrap())
    }

    /// Waits until leaders have worked so many times more. A leader works once a second.
    pub(crate) fn wait_for_work(&self, times: usize) {
        let work = || -> usize { self.0.iter().map(|replica| replica.work().len()).sum() };
        let before = work();
        until("the work of the leader", || work() >= before + times);
    }

    /// Waits until no replica knows a leader, and the health of all is degraded.
    pub(crate) fn wait_until_without_leader(&self) {
        until("an end of the leadership", || {
            self.0.iter().all(|replica| {
                replica.leader().is_none() && replica.get("/health").1.contains("degraded")
            })
        });
    }
}

/// Whether one of `replicas` after the other is ready.
pub(crate) fn are_ready(replicas: &[Replica]) -> Vec<bool> {
    let codes = replicas.iter().map(|replica| replica.get("/ready").0);
    codes.map(|code| code == 200).collect()
}

impl Replica {
    /// The leader that it knows, and the epoch. Whatever happens to the cluster, its replicas are
    /// ready.
    fn leader(&self) -> Option<(String, u64)> {
        assert_eq!(self.get("/ready").0, 200, "{}", self.id);
        let state: Value = serde_json::from_str(&self.get("/health/cluster").1).unwrap();
        Some((
            state["leader"].as_str()?.to_owned(),
            state["epoch"].as_u64()?,
        ))
    }

    /// The status code and the body.
    pub(crate) fn get(&self, path: &str) -> (u16, String) {
        get(&self.process, path)
    }

    /// The epochs in which it has worked as the leader, once for each time.
    pub(crate) fn work(&self) -> Vec<u64> {
        let work = self.process.log();
        let work = work.lines().filter_map(|line| {
            let epoch = line
                .strip_prefix("epoch ")?
                .strip_suffix(": the leader works")?;
            Some(epoch.parse().unwrap())
        });
        work.collect()
    }

    /// Suspends it, but not in the middle of a write to SQLite: it would keep the lock.
    pub(crate) fn suspend(&self) {
        let lock = format!(" WRITE {} ", self.process.id());
        until("a suspension between two writes", || {
            self.process.suspend();
            let locks = std::fs::read_to_string("/proc/locks").unwrap();
            let is_writing = locks.contains(&lock);
            if is_writing {
                self.process.resume();
            }
            !is_writing
        });
    }
}
