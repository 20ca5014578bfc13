//! Mounts health in an [axum](https://docs.rs/axum) application, on the application's own port.
//!
//! ```
//! use axum::{Router, routing::get};
//! use health_core::Health;
//!
//! let health = Health::new();
//! let app: Router = Router::new()
//!     .route("/", get(|| async { "hello" }))
//!     .merge(health_http::axum::router(&health));
//! ```
//!
//! | call | the report is at | the rest is at | shows |
//! |---|---|---|---|
//! | `.merge(router(&health))` | `/health` | `/health/ready`, `/ready`, `/readyz`, … | the status only |
//! | `.nest_service("/status", router(&health))` | `/status` | `/status/ready`, `/status/readyz`, … | the status only |
//! | `.nest("/status", nested(&health))` | `/status` | `/status/ready`, `/status/readyz`, … | the status only |
//! | `.merge(HealthService::new(&health))` | `/health` | the same, `/health/checks`, `/health/ui`, `/metrics`, … | everything |
//! | `.nest_service("/status", HealthService::new(&health))` | `/status` | `/status/ready`, `/status/checks`, `/status/ui`, `/status/metrics`, … | everything |
//!
//! [`HealthServiceBuilder`](crate::HealthServiceBuilder) sets what "everything" is. `nest_service` takes all
//! paths below its prefix. With the others, the application serves all paths that are not listed.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use ::axum::Router;
use ::axum::routing::get_service;
use health_core::{Health, model::Lifecycle};
use http::header::{CONNECTION, HeaderValue};
use http::{Method, Request, Response, StatusCode, Version};
use tower_layer::Layer;
use tower_service::Service;

use crate::service::HealthService;

/// All paths of a [`HealthService`].
const PATHS: [&str; 28] = [
    "/health",
    "/health/ready",
    "/health/readiness",
    "/health/live",
    "/health/liveness",
    "/health/startup",
    "/health/started",
    "/ready",
    "/readyz",
    "/live",
    "/livez",
    "/healthz",
    "/startup",
    "/startupz",
    "/health/checks",
    "/health/checks/{name}",
    "/health/groups/{name}",
    "/health/history/{name}",
    "/health/summary",
    "/health/cluster",
    "/health/extensions/{name}",
    "/health/events",
    "/health/ui",
    "/health/ui/state",
    "/metrics",
    "/actuator/health",
    "/actuator/health/{name}",
    "/actuator/health/{group}/{name}",
];

/// `/health` and the probes, with the status only: for [`Router::merge`] and [`Router::nest_service`].
///
/// [`Router::nest`] needs [`nested`]: with `router(&health).into()`, which the compiler suggests, the report
/// would be at `/PREFIX/health` instead of `/PREFIX`.
///
/// # Examples
///
/// ```
/// # use axum::Router;
/// # use health_core::Health;
/// # let health = Health::new();
/// let app: Router = Router::new().merge(health_http::axum::router(&health));
/// ```
pub fn router(health: &Health) -> HealthService {
    HealthService::builder(health).status_only().build()
}

/// Like [`router`], but for [`Router::nest`]: the report is at the prefix, the probes are below it.
///
/// # Examples
///
/// ```
/// # use axum::Router;
/// # use health_core::Health;
/// # let health = Health::new();
/// // Serves `/internal/health`, `/internal/health/ready`, `/internal/health/live`, …
/// let app: Router = Router::new().nest("/internal/health", health_http::axum::nested(&health));
/// ```
pub fn nested<S>(health: &Health) -> Router<S>
where
    S: Clone + Send + Sync + 'static,
{
    let service = router(health);
    Router::from(service.clone()).route("/", get_service(service))
}

/// The paths that the service shows, for [`Router::merge`].
impl<S> From<HealthService> for Router<S>
where
    S: Clone + Send + Sync + 'static,
{
    fn from(service: HealthService) -> Self {
        PATHS
            .into_iter()
            .filter(|path| service.serves(path))
            .fold(Router::new(), |router, path| {
                router.route(path, get_service(service.clone()))
            })
    }
}

/// Adds `Connection: close` to each HTTP/1 response while the node is stopping.
///
/// Clients that keep connections alive then open new ones, which the load balancer sends elsewhere.
/// Without it a client may send a request on a connection that the server is closing, and lose it.
/// Responses on HTTP/2 stay as they are: that protocol uses `GOAWAY` instead. So do upgrades, such as
/// that of a WebSocket, and `CONNECT` tunnels.
///
/// # Examples
///
/// ```
/// # use axum::{Router, routing::get};
/// # use health_core::Health;
/// use health_http::axum::ConnectionCloseLayer;
///
/// # let health = Health::new();
/// let app: Router = Router::new()
///     .route("/", get(|| async { "hello" }))
///     .layer(ConnectionCloseLayer::new(&health));
/// ```
#[derive(Clone, Debug)]
pub struct ConnectionCloseLayer {
    health: Health,
}

impl ConnectionCloseLayer {
    /// Follows the lifecycle of `health`.
    pub fn new(health: &Health) -> Self {
        Self {
            health: health.clone(),
        }
    }
}

impl<S> Layer<S> for ConnectionCloseLayer {
    type Service = ConnectionClose<S>;

    fn layer(&self, inner: S) -> ConnectionClose<S> {
        ConnectionClose {
            health: self.health.clone(),
            inner,
        }
    }
}

/// The service of [`ConnectionCloseLayer`].
#[derive(Clone, Debug)]
pub struct ConnectionClose<S> {
    health: Health,
    inner: S,
}

impl<S, B, R> Service<Request<B>> for ConnectionClose<S>
where
    S: Service<Request<B>, Response = Response<R>>,
    S::Future: Send + 'static,
{
    type Response = Response<R>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<R>, S::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let is_http1 = request.version() < Version::HTTP_2;
        let is_connect = request.method() == Method::CONNECT;
        let health = self.health.clone();
        let response = self.inner.call(request);
        Box::pin(async move {
            let mut response = response.await?;
            // Checked after the response, because the node may have begun to stop meanwhile.
            if is_http1
                && health.lifecycle() >= Lifecycle::Stopping
                && !is_upgrade(is_connect, &response)
            {
                let close = HeaderValue::from_static("close");
                response.headers_mut().insert(CONNECTION, close);
            }
            Ok(response)
        })
    }
}

/// Whether the response hands the connection to another protocol, or offers to.
fn is_upgrade<R>(is_connect: bool, response: &Response<R>) -> bool {
    let status = response.status();
    let values = response.headers().get_all(CONNECTION).iter();
    let mut options = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    status == StatusCode::SWITCHING_PROTOCOLS
        || (is_connect && status.is_success())
        || options.any(|option| option.trim_ascii().eq_ignore_ascii_case(b"upgrade"))
}
