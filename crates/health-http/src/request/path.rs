//! Finds the route of a request's path.
//!
//! Each path exists with and without a leading `/health`. Paths are not normalized or decoded, so
//! `//health` and `/live/` do not exist. Only `/health`, the page and four paths of probes also
//! exist with a trailing slash.
//!
//! A [`Route`] has its names as they were sent. They are [decoded](decode_name) only afterwards, so
//! `%2F` cannot select another route.

use std::borrow::Cow;

use health_core::Probe;
use percent_encoding::percent_decode_str;

/// What a path stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route<'a> {
    /// The full report.
    Report,
    /// Readiness, liveness or startup.
    Probe(Probe),
    /// All checks with their specs.
    Checks,
    Check(&'a str),
    Group(&'a str),
    Summary,
    /// The past runs of a check.
    History(&'a str),
    /// A Spring Boot Actuator path, which stands for one of the others.
    Actuator(ActuatorPath<'a>),
    Events,
    Page,
    /// The data that the page shows.
    PageState,
    Metrics,
    /// The JSON of an extension.
    Extension(&'a str),
}

/// What follows `/actuator/health`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ActuatorPath<'a> {
    /// Nothing: the node.
    Node,
    /// The name of a group or a check.
    Component(&'a str),
    /// A check of a group.
    Member { group: &'a str, check: &'a str },
}

impl Route<'_> {
    /// Whether the route is available in all formats, not only in native JSON.
    pub(crate) fn has_formats(self) -> bool {
        matches!(
            self,
            Self::Report | Self::Probe(_) | Self::Check(_) | Self::Group(_)
        )
    }

    /// The value of the `route` label in the metrics.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Report | Self::Probe(Probe::Health) => "health",
            Self::Probe(Probe::Ready) => "ready",
            Self::Probe(Probe::Live) => "live",
            Self::Probe(Probe::Startup) => "startup",
            Self::Checks => "checks",
            Self::Check(_) => "check",
            Self::Group(_) => "group",
            Self::Summary => "summary",
            Self::History(_) => "history",
            Self::Actuator(_) => "actuator",
            Self::Events => "events",
            Self::Page | Self::PageState => "ui",
            Self::Metrics => "metrics",
            Self::Extension(_) => "extension",
        }
    }
}

/// The route of a path; `None` if there is none.
pub(crate) fn route(path: &str) -> Option<Route<'_>> {
    let path = without_trailing_slash(path);
    let path = match path.strip_prefix("/health") {
        Some("") => "/",
        Some(rest) if rest.len() > 1 && rest.starts_with('/') => rest,
        _ => path,
    };
    Some(match path {
        "/" => Route::Report,
        // `readiness` and `liveness` are Micronaut's, `started` is MicroProfile's.
        "/ready" | "/readyz" | "/readiness" => Route::Probe(Probe::Ready),
        "/live" | "/livez" | "/liveness" | "/healthz" => Route::Probe(Probe::Live),
        "/startup" | "/startupz" | "/started" => Route::Probe(Probe::Startup),
        "/checks" => Route::Checks,
        "/summary" => Route::Summary,
        "/events" => Route::Events,
        "/ui" | "/ui/" => Route::Page,
        "/ui/state" => Route::PageState,
        "/metrics" => Route::Metrics,
        "/cluster" => Route::Extension("cluster"),
        "/actuator/health" => Route::Actuator(ActuatorPath::Node),
        _ => return named(path),
    })
}

/// Decodes a name in a route. Generated clients send `redis:6379` as `redis%3A6379`.
pub(crate) fn decode_name(name: &str) -> Cow<'_, str> {
    percent_decode_str(name).decode_utf8_lossy()
}

/// Removes the trailing slash from the paths that can only mean a probe. The fallback of a
/// single-page application would respond to them with 200. Others, such as `/live/`, may be pages
/// of the application.
fn without_trailing_slash(path: &str) -> &str {
    match path.strip_suffix('/') {
        Some(probe @ ("/health" | "/healthz" | "/readyz" | "/livez" | "/startupz")) => probe,
        _ => path,
    }
}

/// The routes that end with a name.
fn named(path: &str) -> Option<Route<'_>> {
    let (parent, name) = path.rsplit_once('/').filter(|(_, name)| !name.is_empty())?;
    match parent {
        "/checks" => Some(Route::Check(name)),
        "/groups" => Some(Route::Group(name)),
        "/extensions" => Some(Route::Extension(name)),
        "/history" => Some(Route::History(name)),
        "/actuator/health" => Some(Route::Actuator(ActuatorPath::Component(name))),
        _ => {
            let group = parent.strip_prefix("/actuator/health/")?;
            let is_name = !group.is_empty() && !group.contains('/');
            let member = ActuatorPath::Member { group, check: name };
            is_name.then_some(Route::Actuator(member))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths() {
        let ready = Some(Route::Probe(Probe::Ready));
        let live = Some(Route::Probe(Probe::Live));
        let startup = Some(Route::Probe(Probe::Startup));
        for (path, expected) in [
            ("/health", Some(Route::Report)),
            ("/health/ready", ready),
            ("/ready", ready),
            ("/readyz", ready),
            ("/health/live", live),
            ("/live", live),
            ("/livez", live),
            ("/health/startup", startup),
            ("/health/started", startup),
            ("/startup", startup),
            ("/startupz", startup),
            ("/healthz", live),
            ("/health/", Some(Route::Report)),
            ("/healthz/", live),
            ("/readyz/", ready),
            ("/livez/", live),
            ("/startupz/", startup),
            ("/health/readiness", ready),
            ("/health/liveness", live),
            ("/", Some(Route::Report)),
            ("/checks/db", Some(Route::Check("db"))),
            ("/ui/state", Some(Route::PageState)),
            ("/health/checks", Some(Route::Checks)),
            ("/health/checks/db", Some(Route::Check("db"))),
            ("/health/checks/a:b.c_d-e", Some(Route::Check("a:b.c_d-e"))),
            ("/health/groups/storage", Some(Route::Group("storage"))),
            ("/health/summary", Some(Route::Summary)),
            ("/health/history/db", Some(Route::History("db"))),
            ("/health/events", Some(Route::Events)),
            ("/health/cluster", Some(Route::Extension("cluster"))),
            ("/health/extensions/lag", Some(Route::Extension("lag"))),
            ("/health/ui", Some(Route::Page)),
            ("/health/ui/", Some(Route::Page)),
            ("/health/ui/state", Some(Route::PageState)),
            ("/health/ui/other", None),
            ("/metrics", Some(Route::Metrics)),
            (
                "/actuator/health",
                Some(Route::Actuator(ActuatorPath::Node)),
            ),
            (
                "/actuator/health/db",
                Some(Route::Actuator(ActuatorPath::Component("db"))),
            ),
            (
                "/actuator/health/storage/db",
                Some(Route::Actuator(ActuatorPath::Member {
                    group: "storage",
                    check: "db",
                })),
            ),
            ("/actuator", None),
            ("/actuator/", None),
            ("/actuator/health/", None),
            ("/actuator/health//", None),
            ("/actuator/health//db", None),
            ("/actuator/health/storage/", None),
            ("/actuator/health/storage/db/x", None),
            ("/actuator/info", None),
            ("*", None),
            ("", None),
            ("//health", None),
            ("/Health", None),
            ("/%68ealth", None),
            ("/health/%2e%2e/ready", None),
            ("/health/../ready", None),
            ("/health/checks/", None),
            ("/health/checks/db/", None),
            ("/health/checks/db/x", None),
            ("/health/groups", None),
            ("/health/groups/", None),
            ("/health/groups/a/b", None),
            ("/health/history", None),
            ("/health/history/", None),
            ("/health/summary/", None),
            ("/health/events/", None),
            ("/health/db", None),
            ("/health/health", None),
            ("/healthy", None),
            ("/db", None),
            ("/metrics/", None),
            ("/ready/", None),
        ] {
            assert_eq!(route(path), expected, "{path}");
        }
    }
}
