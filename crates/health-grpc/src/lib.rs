//! Implements the standard gRPC health service, `grpc.health.v1.Health`, for [tonic](https://docs.rs/tonic) servers.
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
//! | `liveness` | the process does not need a restart, even if it is starting or stopping |
//! | `startup` | the node has finished starting |
//! | the name of a [group](health_core::Group) | the group is healthy or degraded, and the node is not starting, stopping or in maintenance |
//!
//! To give one of your gRPC services a separate status, name a group after it, such as `shop.v1.Orders`. If a group has
//! the name of a probe, the group takes precedence. But `liveness` still fails whenever the probe fails, and its group
//! does not count during startup, maintenance and shutdown.
//!
//! `List` returns all of these services. `Watch` sends the current status immediately, and each change within 250 ms. For
//! an unknown service, `Check` fails with `NOT_FOUND`, and `Watch` sends `SERVICE_UNKNOWN` until the group is added.
//!
//! # Shutdown
//!
//! With `health-shutdown`, run the server as `shutdown.serve(|stop| server.serve_with_shutdown(address, stop))`. Watching
//! clients receive `NOT_SERVING` when the shutdown begins. Their streams end after the drain delay, because tonic would
//! otherwise wait for them. Without that crate, call [`begin_shutdown`](health_core::Health::begin_shutdown) first, and
//! [`close_streams`](health_core::Health::close_streams) when the server should stop.
//!
//! **Give clients that watch health the pods' addresses**, for example through a headless Service. Behind one virtual
//! address a client has no other server to choose, so its calls fail for the whole drain delay.
//!
//! # Kubernetes
//!
//! The kubelet sends gRPC probes without TLS. If your service uses TLS, also serve health on a plaintext port:
//!
//! ```no_run
//! use health_core::Health;
//! use tonic::transport::{Error, Identity, Server, ServerTlsConfig};
//!
//! async fn serve(health: &Health, identity: Identity, stop: impl Future<Output = ()>) -> Result<(), Error> {
//!     let service = Server::builder()
//!         .tls_config(ServerTlsConfig::new().identity(identity))?
//!         .add_service(health_grpc::HealthService::new(health))
//!         // .add_service(your own)
//!         .serve_with_shutdown(([0, 0, 0, 0], 50051).into(), stop);
//!     let probes = Server::builder()
//!         .add_service(health_grpc::HealthService::new(health))
//!         .serve(([0, 0, 0, 0], 50052).into());
//!     // The probes keep responding until the service has stopped.
//!     tokio::select! { ended = service => ended, ended = probes => ended }
//! }
//! ```
//!
//! ```yaml
//! readinessProbe: { grpc: { port: 50052 } }
//! livenessProbe: { grpc: { port: 50052, service: liveness } } # without `service` it would be readiness
//! ```
#![cfg_attr(docsrs, feature(doc_cfg))]

mod messages;
mod methods;
mod service;

pub use service::HealthService;

// The crates whose types appear in this API.
pub use {http, tonic};
