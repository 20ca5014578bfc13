//! A cluster of processes of the `cluster_node` example.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use rustix::process::Signal;
use serde::Deserialize;
use tempfile::TempDir;

use crate::build;
use crate::client;
use crate::clock::wait_for;
use crate::postgres;
use crate::server::Server;

const DEFAULT_LEASE: Duration = Duration::from_secs(15);
const DEFAULT_INTERVAL: Duration = Duration::from_secs(2);

/// The databases in which clusters meet.
pub(crate) struct Databases {
    pub(crate) server: Server,
    directory: TempDir,
}

impl Databases {
    pub(crate) fn start() -> Result<Self> {
        let directory = build::temporary_directory()?;
        let data = directory.path().join("postgres");
        std::fs::create_dir(&data)?;
        // PostgreSQL runs as another user.
        let readable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(directory.path(), readable)?;
        let server = postgres::start(&data)?;
        let databases = Self { server, directory };
        wait_for("PostgreSQL", || databases.query("SELECT 1").ok())?;
        Ok(databases)
    }

    /// Starts PostgreSQL again after it has stopped, and waits until it responds.
    pub(crate) fn restart(&mut self) -> Result<()> {
        self.server = postgres::restart(&self.directory.path().join("postgres"), &self.server)?;
        wait_for("PostgreSQL", || self.query("SELECT 1").ok()).map(drop)
    }

    /// Runs `sql` in one PostgreSQL transaction, and returns the result.
    pub(crate) fn query(&self, sql: &str) -> Result<String> {
        let output = build::run(Command::new("psql").args(["-XAtqc", sql, &self.postgres()]))?;
        Ok(output.trim().to_owned())
    }

    pub(crate) fn postgres(&self) -> String {
        postgres::url(self.server.address)
    }

    /// The names and addresses of both databases.
    pub(crate) fn all(&self) -> [(&'static str, String); 2] {
        let file = self.directory.path().join("cluster.db");
        let sqlite = format!("sqlite:{}", file.display());
        [("PostgreSQL", self.postgres()), ("SQLite", sqlite)]
    }
}

impl Drop for Databases {
    fn drop(&mut self) {
        // A killed PostgreSQL leaves its shared memory behind.
        let _ = self.server.end(Signal::INT);
    }
}

pub(crate) struct Cluster {
    program: PathBuf,
    pub(crate) lease: Duration,
    pub(crate) interval: Duration,
    pub(crate) members: Vec<Server>,
}

/// A leader as the members see it.
pub(crate) struct Leader {
    pub(crate) index: usize,
    pub(crate) id: String,
    pub(crate) epoch: u64,
}

impl Cluster {
    /// An empty cluster with the default timings.
    pub(crate) fn new(program: &Path) -> Self {
        Self {
            program: program.to_owned(),
            lease: DEFAULT_LEASE,
            interval: DEFAULT_INTERVAL,
            members: Vec::new(),
        }
    }

    pub(crate) fn start(mut self, store: &str, size: u16) -> Result<Self> {
        for id in 0..size {
            self.start_member(&id.to_string(), store)?;
        }
        Ok(self)
    }

    pub(crate) fn start_member(&mut self, id: &str, store: &str) -> Result<()> {
        self.start_member_with(id, store, &["--peer-listen=127.0.0.1:0"])
    }

    pub(crate) fn start_member_with(
        &mut self,
        id: &str,
        store: &str,
        flags: &[&str],
    ) -> Result<()> {
        let lease = format!("--lease={}ms", self.lease.as_millis());
        let interval = format!("--interval={}ms", self.interval.as_millis());
        let flags = [&["--id", id, "--store", store, &lease, &interval], flags].concat();
        self.members
            .push(Server::start_example(&self.program, &flags)?);
        Ok(())
    }

    /// How often the leader has changed since `first`. Each change increments the epoch.
    pub(crate) fn changes_since(&self, first: &Leader) -> Result<f64> {
        let last = self.wait_for_agreement(0)?;
        Ok(u32::try_from(last.epoch - first.epoch)?.into())
    }

    /// Waits until a member leads in a later epoch than `epoch`.
    pub(crate) fn wait_for_leader(&self, epoch: u64) -> Result<Leader> {
        wait_for("a leader", || self.leader_after(epoch))
    }

    /// The same, and until all members know this leader.
    pub(crate) fn wait_for_agreement(&self, epoch: u64) -> Result<Leader> {
        wait_for("a leader that all members know", || {
            let leader = self.leader_after(epoch)?;
            let knows = |member| state(member).is_some_and(|seen| seen.epoch == Some(leader.epoch));
            self.members.iter().all(knows).then_some(leader)
        })
    }

    /// The first member that considers itself the leader, in a later epoch than `epoch`.
    fn leader_after(&self, epoch: u64) -> Option<Leader> {
        self.members.iter().enumerate().find_map(|(index, member)| {
            let state = state(member)?;
            let epoch = state.epoch.filter(|new| *new > epoch)?;
            let id = state.leader.filter(|id| *id == state.id)?;
            Some(Leader { index, id, epoch })
        })
    }
}

/// A part of `/health/cluster`. The list of members is left out, because it is expensive to parse
/// in a large cluster.
#[derive(Deserialize)]
struct State {
    id: String,
    leader: Option<String>,
    epoch: Option<u64>,
}

fn state(member: &Server) -> Option<State> {
    let response = client::get(member.address, "/health/cluster").ok()?;
    serde_json::from_slice(&response.body).ok()
}
