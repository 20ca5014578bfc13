//! The replicas of a service choose a leader, know each other's health, and do not all become unready at once.
//! They coordinate through a database that the service already has.
//!
//! - **One replica does a job**, such as a scheduler or a nightly import: [`Cluster::while_leader`]. If it
//!   crashes, another one takes over after a lease, by default 3 s; if it shuts down, usually within 100 ms.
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
//! cluster.while_leader(|epoch| async move {
//!     println!("this node leads, in epoch {epoch}");
//! });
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
//! If a job must never run twice, and cannot be fenced like this, use a transaction or a lock of the database.
//! A database that replicates asynchronously can lose the latest epoch in a failover.
//!
//! To choose a leader among servers that store data of their own, use a consensus protocol such as Raft.
//!
//! # If the store does not answer
//!
//! The leader stops before its lease ends, and no other member takes over. The check `cluster` fails, so the nodes
//! are degraded, but they stay ready. The members query each other
//! for their health, if they have an [address](ClusterBuilder::address).
//!
//! # Features
//!
//! - `dns`: `Cluster::expect_srv`, which reads the names of the members from SRV records.

mod budget;
mod builder;
mod clock;
mod cluster;
mod election;
mod exchange;
mod extension;
mod fleet;
mod incident;
mod leadership;
mod member;
mod membership;
mod memory;
mod peers;
mod restart;
#[cfg(test)]
mod simulation;
#[cfg(feature = "dns")]
mod srv;
mod store;

pub use builder::{ClusterBuilder, JoinError};
pub use cluster::{Cluster, ClusterState};
pub use incident::Incident;
pub use member::Member;
pub use memory::MemoryStore;
pub use store::{Record, Records, Store, StoreError, Version};
