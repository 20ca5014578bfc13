//! Implements the standard gRPC health service, `grpc.health.v1.Health`, for
//! [tonic](https://docs.rs/tonic) servers.
//!
//! The statuses follow the node's checks and its shutdown, so you never have to set them by hand.
//!
//! ```no_run
//! use health_core::{CheckExt, Health, check_fn};
//! use tonic::transport::Server;
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let health = Health::new();
//! health.register(check_fn("config", |_| async { true }).critical())?;
//! health.start()?;
//! Server::builder()
//!     .add_service(health_grpc::HealthService::new(&health))
//!     // .add_service(your own)
//!     .serve("[::]:50051".parse()?)
//!     .await?;
//! # Ok(()) }
//! ```
//!
//! | service name | `SERVING` means that |
//! |---|---|
//! | `""` or `readiness` | the node can take traffic |
//! | `liveness` | the process does not need a restart; that is also the case while it starts or stops |
//! | `startup` | the node has finished starting |
//! | the name of a [group](health_core::Group) | the group is healthy or degraded, and the node is not starting, stopping or in maintenance |
//!
//! If a group has the name of a probe, the group takes precedence. A group named `liveness` has two
//! exceptions. It cannot hide a failure of the liveness probe. It is also ignored while the node is
//! starting, stopping, in maintenance or stalled, so that it causes no restart then.
//!
//! `List` returns all of these services. `Watch` sends the current status immediately, and each
//! change within 250 ms. For an unknown service, `Check` fails with `NOT_FOUND`, and `Watch` sends
//! `SERVICE_UNKNOWN` until the group is added.
//!
//! Watching clients receive `NOT_SERVING` when a shutdown begins. Their streams end at
//! [`close_streams`](health_core::Health::close_streams), because tonic would otherwise wait for
//! them.
//!
//! Without `health-shutdown`, run tonic's own server with `health-http`'s `DrainLayer`. Call
//! `Health::begin_shutdown` at the signal, and `close_streams` when the server should stop.
//!
//! The guide "tonic", `docs/tonic.md` in the repository, covers the shutdown, endless streams,
//! Kubernetes, reflection and tonic versions before 0.14.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod messages;
mod methods;
mod service;

pub use service::HealthService;

// The crates whose types appear in this API.
pub use {http, tonic};
