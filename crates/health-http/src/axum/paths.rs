//! The routes that the health endpoints have in an axum router.

use std::collections::BTreeSet;

use ::axum::Router;

use crate::service::HealthService;

/// The built-in paths of a [`HealthService`].
const PATHS: [&str; 34] = [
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
    "/health/",
    "/healthz/",
    "/readyz/",
    "/livez/",
    "/startupz/",
    "/health/checks",
    "/health/checks/{name}",
    "/health/groups/{name}",
    "/health/history/{name}",
    "/health/summary",
    "/health/cluster",
    "/health/extensions/{name}",
    "/health/events",
    "/health/ui",
    "/health/ui/",
    "/health/ui/state",
    "/metrics",
    "/actuator/health",
    "/actuator/health/{name}",
    "/actuator/health/{group}/{name}",
];

/// The paths that `service` serves. A custom path may repeat a built-in one, and axum accepts each
/// only once.
pub(super) fn paths(service: &HealthService) -> BTreeSet<String> {
    let built_in = PATHS.map(|path| format!("{}{path}", service.prefix()));
    let paths = service.custom_paths().cloned().chain(built_in);
    paths.filter(|path| service.is_mounted_at(path)).collect()
}

/// Whether `router` already has the endpoints, under any prefix. axum lists its routes only in its
/// `Debug` output.
pub(super) fn has_endpoints(router: &Router) -> bool {
    let debug = format!("{router:?}");
    // These aliases are always served, and no application has both by itself.
    debug.contains("/startupz/") && debug.contains("/health/started")
}
