//! Serves health over gRPC: `grpc.health.v1.Health` for [tonic](https://docs.rs/tonic) servers.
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
//! | service | `SERVING` means |
//! |---|---|
//! | `""`, `readiness` | traffic may be sent here; never while the node starts, stops or is in maintenance |
//! | `liveness` | the process need not be restarted; also while the node starts or stops |
//! | `startup` | the node has started once |
//! | the name of a [group](health_core::Group) | the group is healthy or degraded; never while the node starts, stops or is in maintenance |
//!
//! To give a gRPC service a status of its own, name a group after it, such as `shop.v1.Orders`. A group takes
//! precedence over a probe of the same name.
//!
//! `Watch` sends the current status at once, and each change within 250 ms. A client that reads
//! slowly gets the latest status. `List` has all services of the table. For an unknown service,
//! `Check` answers `NOT_FOUND`, and `Watch` sends `SERVICE_UNKNOWN` until the group is added.
//!
//! # Shutdown
//!
//! With `health-shutdown`, call `shutdown.serve(|stop| server.serve_with_shutdown(address, stop))`.
//! Clients that watch get
//! `NOT_SERVING` when the shutdown begins. After the drain delay their streams end, because the server would wait
//! for them. Without `health-shutdown`, call [`begin_shutdown`](health_core::Health::begin_shutdown) first, and
//! [`close_streams`](health_core::Health::close_streams) when the server is to stop.
//!
//! # Kubernetes
//!
//! The kubelet probes gRPC without TLS. If the service uses TLS, serve health on a port without TLS too:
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
//!     // Probes are answered until the service has ended.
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
