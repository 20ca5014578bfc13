//! Mounts health in an [actix-web](https://docs.rs/actix-web) application, on the application's own port.

mod convert;
mod drain;

use std::future::{Ready, ready};
use std::pin::Pin;
use std::sync::Once;

use actix_web::body::MessageBody;
use actix_web::dev::{Service, ServiceRequest, ServiceResponse, Transform, forward_ready};
use actix_web::{Error, HttpResponse};
use health_core::Health;

use crate::service::HealthService;

/// The first segments of the paths that the middleware serves. Short forms such as `/events` belong to the application.
const ROOTS: [&str; 10] = [
    "actuator", "health", "healthz", "live", "livez", "metrics", "ready", "readyz", "startup",
    "startupz",
];

/// Serves the [health endpoints](crate), and prepares the application's requests for a graceful shutdown.
///
/// The endpoints come before scopes and wildcard routes. If the application has a route with exactly the same path, it
/// keeps that route, and a warning is logged. As the last call of `wrap`, the endpoints also come before other
/// middleware, such as authentication.
///
/// While the node is stopping, each HTTP/1 response closes its connection, so that clients move to another node.
/// `Shutdown::serve_actix` of `health-shutdown` waits for the requests that pass through this middleware.
///
/// # Examples
///
/// ```
/// use actix_web::{App, HttpServer};
/// use health_http::actix::HealthMiddleware;
///
/// let health = health_core::Health::new();
/// let server = HttpServer::new(move || App::new().wrap(HealthMiddleware::new(&health)));
/// ```
#[derive(Clone, Debug)]
#[must_use = "pass it to `App::wrap`"]
pub struct HealthMiddleware {
    service: HealthService,
    prefix: String,
}

impl HealthMiddleware {
    /// Serves `/health` and the probes, with the status only.
    pub fn new(health: &Health) -> Self {
        Self::with_service(&HealthService::builder(health).status_only().build())
    }

    /// Serves everything that `service` shows: details, events, page and metrics.
    ///
    /// Build `service` outside of the closure of `HttpServer::new`, so that all workers share its request counters.
    /// Otherwise a warning is logged.
    pub fn with_service(service: &HealthService) -> Self {
        Self {
            service: service.clone(),
            prefix: String::new(),
        }
    }

    /// Moves all paths below `prefix`: with `/internal` they are `/internal/health`, `/internal/readyz`, and so on.
    pub fn prefix(mut self, prefix: &str) -> Self {
        let segments = prefix.split('/').filter(|segment| !segment.is_empty());
        self.prefix = segments.flat_map(|segment| ["/", segment]).collect();
        self
    }

    /// The response of a health endpoint; `None` if the request is for the application.
    fn respond(&self, request: &ServiceRequest) -> Option<HttpResponse> {
        static WARNED: Once = Once::new();

        let path = request
            .match_info()
            .unprocessed()
            .strip_prefix(&self.prefix)?;
        if !ROOTS.contains(&path.split('/').nth(1)?) || !self.service.serves(path) {
            return None;
        }
        if request.match_pattern().as_deref() == Some(request.match_info().as_str()) {
            WARNED.call_once(|| {
                tracing::warn!(
                    path,
                    "a route of the application hides a health endpoint; remove it, or set a prefix"
                );
            });
            return None;
        }
        Some(convert::response(
            self.service.answer(&convert::request(request, path)?),
        ))
    }
}

impl<S, B> Transform<S, ServiceRequest> for HealthMiddleware
where
    S: Service<ServiceRequest, Response = ServiceResponse<B>, Error = Error, Future: 'static>,
    B: MessageBody + 'static,
{
    type Response = ServiceResponse;
    type Error = Error;
    type Transform = HealthMiddlewareService<S>;
    type InitError = ();
    type Future = Ready<Result<Self::Transform, ()>>;

    fn new_transform(&self, inner: S) -> Self::Future {
        if self.service.serves("/metrics") && !self.service.is_shared() {
            tracing::warn!(
                "each worker counts its requests separately; build the `HealthService` before `HttpServer::new`"
            );
        }
        let endpoints = self.clone();
        ready(Ok(HealthMiddlewareService { endpoints, inner }))
    }
}

/// The service of [`HealthMiddleware`].
#[derive(Debug)]
pub struct HealthMiddlewareService<S> {
    endpoints: HealthMiddleware,
    inner: S,
}

impl<S, B> Service<ServiceRequest> for HealthMiddlewareService<S>
where
    S: Service<ServiceRequest, Response = ServiceResponse<B>, Error = Error, Future: 'static>,
    B: MessageBody + 'static,
{
    type Response = ServiceResponse;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<ServiceResponse, Error>>>>;

    forward_ready!(inner);

    fn call(&self, request: ServiceRequest) -> Self::Future {
        let health = self.endpoints.service.health().clone();
        match self.endpoints.respond(&request) {
            Some(response) => Box::pin(drain::track(
                health,
                ready(Ok(request.into_response(response))),
            )),
            None => Box::pin(drain::track(health, self.inner.call(request))),
        }
    }
}
