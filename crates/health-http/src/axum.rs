//! Serves health in an [axum](https://docs.rs/axum) application: see [`serve`].

mod listener;
mod paths;
mod serve;
mod stop;

use ::axum::Router;
use ::axum::extract::{MatchedPath, Request};
use ::axum::routing::any_service;
use tower::util::MapRequestLayer;
use tower_layer::Layer;

use self::paths::paths;
pub use self::serve::serve;
use self::stop::Node;
pub use self::stop::Stop;
use crate::drain::DrainLayer;
use crate::service::HealthService;

/// Adds [`with_health`](Self::with_health) to axum's [`Router`].
///
/// This trait is sealed: it cannot be implemented outside this crate.
pub trait RouterExt: sealed::Sealed {
    /// Adds the [health endpoints](crate), and prepares the application's routes for a graceful
    /// shutdown, as [`DrainLayer`] does.
    ///
    /// Use it for a router that [`serve`] does not run: in a test, on a separate port, or in a
    /// service without `health-shutdown`. `endpoints` is the same as for `serve`.
    ///
    /// If the service handles signals itself, call `Health::begin_shutdown` at the signal, and
    /// `Health::close_streams` when the server stops. Otherwise axum waits forever for open event
    /// streams. For the same reason, call `close_streams` on any second `Health` of the application.
    ///
    /// Call this last, after the routes, the layers and the `fallback`. Like [`Router::layer`], it
    /// drains only the routes that the router already has. The router's existing layers, such as
    /// authentication, do not apply to the health endpoints. `with_state` may come before or after
    /// this call.
    ///
    /// Until `health-shutdown`'s startup tasks have succeeded, the application's routes respond
    /// with 503 and `Retry-After`. The paths of the probes are exempt, with or without the prefix,
    /// even if the application serves them.
    ///
    /// If the application has a plain `GET` route at the path of an endpoint, it keeps that route,
    /// and the first request to it logs a warning.
    ///
    /// # Panics
    ///
    /// Panics if the router already handles all methods at the path of an endpoint. That is the
    /// case with:
    ///
    /// - an `any` route, `route_service` or `nest_service` at that path;
    /// - a route at that path that has a fallback, such as the router's
    ///   `method_not_allowed_fallback`;
    /// - an earlier call of `with_health`.
    ///
    /// The message is axum's, usually "Cannot merge two `MethodRouter`s that both have a fallback".
    /// Remove the route, or move the built-in paths under a
    /// [prefix](crate::HealthServiceBuilder::prefix).
    ///
    /// # Examples
    ///
    /// ```
    /// use axum::{Router, routing::get};
    /// use health_http::{HealthService, axum::RouterExt};
    ///
    /// let health = health_core::Health::new();
    /// let app: Router = Router::new().route("/", get(|| async { "hello" })).with_health(&health);
    ///
    /// // For a separate port: `/internal/health`, `/internal/health/ui`, `/internal/readyz`, …
    /// let endpoints = HealthService::builder(&health).prefix("/internal").details();
    /// let internal: Router = Router::new().with_health(endpoints);
    /// ```
    #[must_use]
    fn with_health(self, endpoints: impl Into<HealthService>) -> Self;
}

mod sealed {
    pub trait Sealed {}

    impl<S> Sealed for super::Router<S> {}
}

impl<S: Clone + Send + Sync + 'static> RouterExt for Router<S> {
    #[track_caller]
    fn with_health(self, endpoints: impl Into<HealthService>) -> Self {
        let service = endpoints.into();
        let endpoints = service.clone();
        let prepare = MapRequestLayer::new(move |mut request: Request| {
            warn_if_hiding(&endpoints, &request);
            let node = Node(endpoints.health().clone());
            request.extensions_mut().insert(node);
            request
        });
        let mut drain = DrainLayer::new(service.health());
        drain.endpoints = Some(service.clone());
        // Each call of `Router::layer` makes every request clone the application's layers once
        // more. So there is only one, and the routes below, which it does not reach, are drained
        // separately.
        let mut router = self.layer((drain.clone(), prepare));
        for path in paths(&service) {
            // Unlike `get_service`, this yields to a `GET` route of the application instead of
            // panicking.
            router = router.route(&path, any_service(drain.layer(service.clone())));
        }
        router
    }
}

/// Warns if a request for an endpoint has reached a route of the application.
fn warn_if_hiding(service: &HealthService, request: &Request) {
    let path = request.uri().path();
    // In a nested router, only the matched path includes the prefix.
    let matched = request.extensions().get::<MatchedPath>();
    if request.method().is_safe()
        && service.is_mounted_at(path)
        && matched.is_some_and(|matched| matched.as_str().ends_with(path))
    {
        service.warn_hidden(path);
    }
}
