//! Runs a [`health_cluster`] on the Kubernetes API, so that the pods of a service can elect a
//! leader without a database.
//!
//! ```no_run
//! use health_cluster::Cluster;
//! use health_kubernetes::{EndpointSlices, KubernetesStore};
//!
//! # async fn example(health: health_core::Health) -> Result<(), Box<dyn std::error::Error>> {
//! // Or the service's own `kube::Client`.
//! let client = health_kubernetes::infer_client().await?;
//! let cluster = Cluster::join(&health, KubernetesStore::new(client.clone(), "shop")).await?;
//! // Optional: also list the pods of the `shop` Service that have not joined.
//! cluster.expect_members(EndpointSlices::new(client, "shop"));
//! # Ok(()) }
//! ```
//!
//! You can then see the leader with `kubectl get lease health.shop.leader`.
//!
//! # Permissions
//!
//! The pods' service account needs these permissions. If one is missing, the error names its verb
//! and resource.
//!
//! | resource | verbs | needed for |
//! |---|---|---|
//! | `leases` in `coordination.k8s.io` | get, list, create, patch, delete | every cluster |
//! | `configmaps` | get, list, create, patch, delete | shared configuration and the audit log |
//! | `endpointslices` in `discovery.k8s.io` | list | [`EndpointSlices`] |
//!
//! The repository has a Role for each row in `docs/operations`. **A Role applies to the whole
//! namespace**, so it also grants access to the objects of other programs there.
//!
//! # Features
//!
//! `k8s-openapi` requires a program to select exactly one API version. The default `latest` feature
//! selects the newest, so disable it if your service selects another. This crate sends the same
//! requests with every version.
//!
//! [`infer_client`] needs `ring` or `aws-lc-rs`, which also enable rustls in `kube`. The service's
//! own client needs neither.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod client;
mod discovery;
mod error;
mod object;
mod store;

pub use client::infer_client;
pub use discovery::EndpointSlices;
pub use health_checks::InvalidSettings;
/// The kube version whose client this crate takes.
pub use kube;
pub use store::KubernetesStore;
