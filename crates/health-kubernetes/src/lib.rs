//! Runs a [`health_cluster`] on the Kubernetes API, so that the pods of a service need no database to choose a leader.
//!
//! ```no_run
//! use health_cluster::Cluster;
//! use health_kubernetes::{EndpointSlices, KubernetesStore};
//!
//! # async fn example(health: health_core::Health) -> Result<(), Box<dyn std::error::Error>> {
//! // Or the service's own `kube::Client`.
//! let client = health_kubernetes::infer_client().await?;
//! let cluster = Cluster::join(&health, KubernetesStore::new(client.clone(), "shop")).await?;
//! // Optional: also list the pods of the Service `shop` that have not joined.
//! cluster.expect_members(EndpointSlices::new(client, "shop"));
//! # Ok(()) }
//! ```
//!
//! `kubectl get lease health.shop.leader` then shows the leader.
//!
//! # Permissions
//!
//! | resource | verbs | needed for |
//! |---|---|---|
//! | `leases` in `coordination.k8s.io` | get, list, create, patch, delete | every cluster |
//! | `configmaps` | the same | shared configuration, and an audit key |
//! | `endpointslices` in `discovery.k8s.io` | list | [`EndpointSlices`] |
//!
//! The repository has a Role for each row in `docs/operations`. **A Role covers the whole namespace**, including the
//! objects of other programs. A missing permission is reported with its verb and resource.
//!
//! # Features
//!
//! - `latest` (default): selects the latest API version of `k8s-openapi`, which needs exactly one. Disable it if the
//!   service selects another one. This crate sends the same requests with each version.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod client;
mod discovery;
mod error;
mod object;
mod store;

pub use client::infer_client;
pub use discovery::EndpointSlices;
pub use kube;
pub use store::KubernetesStore;
