//! Serves health over HTTP to orchestrators, load balancers, Prometheus and people.
//!
//! In an axum application, `app.with_health(&health)` adds it to the application's own port: see the module `axum`.
//! For actix-web, see the module `actix`. For tonic and plain hyper, see [`DrainLayer`].
//! On a dedicated port, with the feature `server`:
//!
//! ```
//! use health_core::{CheckExt, Health, check_fn};
//! use health_http::HealthServer;
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let health = Health::builder().node_id("node-1").build();
//! let server = HealthServer::builder(&health).bind("127.0.0.1:0")?.serve()?;
//! health.register(check_fn("config", |_| async { true }).critical())?;
//! health.start()?;
//! println!("listening on http://{}", server.local_addr());
//! server.close().await;
//! # Ok(()) }
//! ```
//!
//! | path (aliases) | answers | codes |
//! |---|---|---|
//! | `/health` | the full report | 200 healthy, degraded; 503 unhealthy, starting, stopping, maintenance |
//! | `/health/ready` (`/ready`, `/readyz`, `/health/readiness`) | `{"ready","status","message"}` | 200 / 503 |
//! | `/health/live` (`/live`, `/livez`, `/healthz`, `/health/liveness`) | `{"live","status","uptime"}`, and `message` on failure | 200 / 503 |
//! | `/health/startup` (`/health/started`, `/startup`, `/startupz`) | `{"started","status","message"}` | 200 / 503 |
//! | `/health/checks` | every check with its spec, `total`, `timestamp` | 200 |
//! | `/health/checks/{name}` | one of them | 200 healthy, degraded; 503; 404 |
//! | `/health/groups/{name}` | the report on a group | 200 healthy, degraded; 503; 404 |
//! | `/health/summary` | the node in a few figures | 200 |
//! | `/health/extensions/{name}` | the JSON of an [extension](health_core::extension), such as `shutdown` | 200 / 404 |
//! | `/health/cluster` | the members of the cluster, if `health-cluster` has joined one | 200 / 404 |
//! | `/health/history/{name}` | the past runs of a check | 200; 404 |
//! | `/actuator/health`, `/actuator/health/…` | the paths of Spring Boot Actuator | 200 / 503 / 404 |
//! | `/health/events` | server-sent events, one per transition, a `beat` at least every 5 s | 200 |
//! | `/health/ui` | the page for people (feature `ui`) | 200 |
//! | `/metrics` | metrics for Prometheus (feature `prometheus`) | 200 |
//!
//! A [prefix](HealthServiceBuilder::prefix) comes before each of these paths. On a [`HealthServer`], each path below
//! `/health` also exists without `/health`, and `/` is the report.
//!
//! GET and HEAD have the same headers. Other methods get 405, other paths 404, and a query of more than
//! 4096 bytes 414. A [`HealthServer`] answers 400 to an HTTP/1.1 request without exactly one `Host`.
//! In [maintenance](health_core::Health::begin_maintenance) `/health` and readiness are 503.
//! Liveness stays 200 while the node drains, and is 503 when a shutdown has exceeded its deadline.
//! `/health/events` ends at [`Health::close_streams`](health_core::Health::close_streams); on a
//! [`HealthServer`] it ends when the server closes.
//!
//! # The native JSON
//!
//! Durations (`uptime`, `latency`, `interval`, `timeout`) are whole nanoseconds, times are RFC 3339 in
//! UTC, and `checks` is an object with sorted names. The `timestamp` of the report is the time of the request,
//! that of a check is when its latest result came (`null` before the first). The JSON schema is
//! `docs/native.schema.json`.
//!
//! # Other formats
//!
//! The report, groups, checks and probes are also available in the formats of other tools: by
//! `?format=components`, `ietf`, `actuator`, `microprofile` or `kubernetes`, or by `Accept` with
//! `application/health+json`, `application/vnd.spring-boot.actuator.v3+json` or `text/plain`. `?verbose`
//! or `?exclude=NAME` on the path of a probe selects the text of Kubernetes' servers. All other requests
//! get the [default format](HealthServiceBuilder::default_format), never 406. The status codes are the
//! same in all formats.
//!
//! `docs/formats.md` says what each status becomes.
//!
//! # Access
//!
//! On the application's port, clients see the status only. [`details`](HealthServiceBuilder::details) shows everything,
//! and a [`token`](HealthServiceBuilder::token) shows it to the clients that have the token. A [`HealthServer`] shows
//! everything, unless it has a token or [`status_only`](HealthServiceBuilder::status_only). The errors behind failures are
//! never served. Limits protect a [`HealthServer`] from hostile clients;
//! `docs/limits.md` names the test of each.
//!
//! # The page
//!
//! `/health/ui` shows the state of the node and since when it has it, the checks with their past runs
//! and latencies, the worst first, the [sections](health_core::extension::Section) of the
//! extensions, and the latest changes. It is one document of about 40 kB that connects to this node only. It
//! updates itself. If the node does not respond for 12 s, the page says that it shows old data. Where a
//! token is required, the page asks for it and keeps it for the tab.
//!
//! # Metrics
//!
//! `/metrics` is Prometheus' text format, version 0.0.4: the metrics of the node and its extensions (see
//! [`HealthCollector`]), those of the server, and the [registries](HealthServiceBuilder::registry) of the application.
//!
//! # Features
//!
//! | feature | adds | dependencies |
//! |---|---|---|
//! | (none) | everything else | `health-core`, `http`, `http-body`, `http-body-util`, `percent-encoding`, `subtle`, `tower-layer`, `tower-service` |
//! | `actix` | the module `actix`: a middleware for actix-web applications | `actix-web` without its default features |
//! | `admin` | the module `admin`: commands for operators; enables `server` | `tokio-rustls` |
//! | `axum` | [`axum`](mod@axum): `with_health` for axum applications | `axum` without its default features |
//! | `server` | [`HealthServer`]: a dedicated port or Unix socket, without a web framework | `hyper` (http1, server), `hyper-util`, `socket2` |
//! | `ui` (default) | the page at `/health/ui` | none |
//! | `prometheus` | `/metrics` and `HealthCollector` | `prometheus` |
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "actix")]
pub mod actix;
#[cfg(feature = "admin")]
pub mod admin;
#[cfg(feature = "axum")]
pub mod axum;
mod body;
mod clock;
mod drain;
mod events;
mod formats;
#[cfg(feature = "prometheus")]
mod metrics;
#[cfg(feature = "ui")]
mod page;
mod request;
mod response;
#[cfg(feature = "server")]
pub mod server;
mod service;

pub use body::Body;
pub use drain::{Drain, DrainLayer};
pub use formats::Format;
#[cfg(feature = "prometheus")]
pub use metrics::HealthCollector;
#[cfg(feature = "server")]
pub use server::health_server::{HealthServer, HealthServerBuilder};
pub use service::{HealthService, HealthServiceBuilder, MAX_TOKEN, Token, TokenError};
