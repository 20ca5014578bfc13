//! The replicas of a service choose a leader, know each other's health, and do not all become unready at once.
//! They coordinate through a database that the service already has, or through Kubernetes Leases.
//!
//! - **One replica does a job**, such as a scheduler or a nightly import: [`Cluster::while_leader`]. If it
//!   crashes, another one takes over after a lease, 15 s by default; if it shuts down, within 500 ms of the job's return.
//!   On Kubernetes Leases these times are about 17 s and 2 s.
//! - **Every replica knows the others**: which are there, which are ready, and what fails:
//!   [`Cluster::members`], and `/health/cluster` of `health-http`.
//! - **A shared outage does not make all replicas unready.** If one replica loses its database, it becomes unready.
//!   If all lose it, they stay ready: [`Cluster::budget`]. Envoy calls this a panic threshold.
//! - **Replicas restart one after the other** after critical failures.
//!
//! ```
//! use health_cluster::{Cluster, MemoryStore};
//! use health_core::Health;
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let health = Health::builder().node_id("node-1").build();
//! health.start()?;
//! let cluster = Cluster::join(&health, MemoryStore::new()).await?;
//! cluster.while_leader("import", std::time::Duration::from_secs(20), |_job, epoch| async move {
//!     println!("this node leads, in epoch {epoch}");
//!     Ok(())
//! })?;
//! cluster.watch_leadership().wait_for(Option::is_some).await?;
//! assert!(cluster.is_leader());
//! assert_eq!(cluster.members()[0].id, "node-1");
//! # Ok(()) }
//! ```
//!
//! # What a lease does not guarantee
//!
//! **A lease is not mutual exclusion.** A leader stops before its lease ends, by its own clock. But a request
//! that it has sent may still arrive when another member leads, and work that blocks its thread cannot be
//! stopped. So each leader has an [epoch](Cluster::epoch), and epochs only grow. Use it as a fencing token: write it
//! along with the data, and refuse a write whose epoch is lower than the stored one:
//!
//! ```sql
//! UPDATE report SET total = $1, epoch = $2 WHERE id = $3 AND epoch <= $2
//! ```
//!
//! A leader whose machine dies in a transaction keeps its locks, and the next leader waits for them. So let the
//! database bound each transaction and each wait for a lock, below the job's timeout. In PostgreSQL:
//!
//! ```sql
//! BEGIN;
//! SET LOCAL idle_in_transaction_session_timeout = '5s';
//! SET LOCAL lock_timeout = '8s';
//! SET LOCAL statement_timeout = '10s';
//! ```
//!
//! The epoch's column must be a `bigint`: the first epoch is Unix time in milliseconds. So epochs keep growing after the
//! store has lost its records. An epoch can still repeat or go back if no running member remembers the latest one,
//! and either the clock was set back, or an older record returns by a restored backup or a failover. The fence then
//! refuses all writes; delete the record `leader` to get a new epoch from the clock.
//!
//! If a job must never run twice, and cannot be fenced like this, use a transaction or a lock of the database.
//!
//! To choose a leader among servers that store data of their own, use a consensus protocol such as Raft.
//!
//! # While the store is down
//!
//! The leader stops before its lease ends, and no other member takes over. The check `cluster` fails, so the nodes
//! are degraded, but they stay ready. Members with a peer listener (feature `peers`) query each other.
//!
//! # Restarts
//!
//! The cluster guards the `CriticalPolicy` of `health-shutdown`. At most the budget of the failing check restarts at a
//! time; without a budget, one member. The next member may restart when the previous one has recovered or was replaced,
//! or after 5 minutes. While the store is down, members restart in the order of their names, and a member that
//! reaches none of its peers does not restart. A member whose critical check has never passed serves no traffic, and
//! restarts without waiting for the others.
//!
//! # Metrics
//!
//! | metric | meaning |
//! |---|---|
//! | `health_cluster_members{status}` | members by status; `unknown` are silent or have never joined |
//! | `health_cluster_ready_members` | members that are ready |
//! | `health_cluster_is_leader` | 1 on the member that holds the lease |
//! | `health_cluster_epoch` | the epoch of the leader; 0 without one |
//! | `health_cluster_incident_members{check}` | how many members an [`Incident`] names |
//! | `health_cluster_config_rollbacks_total{document}` | versions of a shared document that have failed their watch |
//! | `health_cluster_failing_ratio{check}` | the share of the running members that fail a check with a recovery action |
//! | `health_cluster_recoveries_total{check}` | recovery actions that this member has run |
//!
//! # Features
//!
//! - `admin`: commands for the admin service of `health-http`, and `ClusterBuilder::audit_key`.
//! - `config`: `Cluster::config`, documents that all members validate and share.
//! - `dns`: `DnsSrv`, which reads the names of the members from SRV records.
//! - `mdns`: `Mdns`, which finds them by multicast DNS.
//! - `peers`: `ClusterBuilder::peers`, with which members query each other over mutual TLS while the store is down.
//! - `recovery`: `Cluster::recover` and `Cluster::serve_agent`, which respond to errors, exhausted resources and slow
//!   responses.
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "admin")]
mod admin;
mod availability;
mod builder;
mod clock;
mod cluster;
#[cfg(feature = "config")]
mod config;
mod driver;
mod extension;
#[cfg(test)]
mod golden;
mod incidents;
mod leader;
#[cfg(any(feature = "peers", feature = "recovery"))]
mod listener;
mod membership;
#[cfg(feature = "recovery")]
mod recovery;
mod shared;
#[cfg(test)]
mod simulation;
mod store;

pub use builder::{ClusterBuilder, JoinError};
pub use cluster::Cluster;
pub use health_core::integration::{TaskOutput, Worker};
pub use incidents::incident::Incident;
pub use membership::discovery::Discovery;
pub use membership::event::ClusterEvent;
#[cfg(feature = "mdns")]
pub use membership::mdns::Mdns;
pub use membership::member::Member;
#[cfg(feature = "dns")]
pub use membership::srv::DnsSrv;
#[cfg(feature = "recovery")]
pub use recovery::{Recovery, RecoveryError};
pub use shared::ClusterState;
pub use store::memory::MemoryStore;
pub use store::{Record, Records, Store, StoreError, Timings, Version, keys};
