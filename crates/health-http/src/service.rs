//! The health service: responds to requests from the latest results, without running a check.

mod access;
mod builder;
mod render_cache;
pub(crate) mod token;

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use health_core::integration::{
    extension_json, group_passes_without, passes_without, warn_if_unstarted,
};
use health_core::{CheckStatus, Health, NodeStatus, Probe};
use http::{Method, Request, Response, StatusCode};

use crate::body::Body;
use crate::formats::{Format, Scope, Subject, native};
#[cfg(feature = "prometheus")]
use crate::metrics::Metrics;
#[cfg(feature = "ui")]
use crate::page::{self, Timeline};
use crate::request::{
    ActuatorPath, HostError, QueryError, Representation, Route, check_host, route,
};
use crate::response;
#[cfg(all(feature = "prometheus", feature = "server"))]
use crate::server::CountsReader;
use access::{Access, AccessPolicy};
use render_cache::{CacheKey, RenderCache};

pub use builder::HealthServiceBuilder;
pub use token::{MAX_TOKEN, Token, TokenError};

/// Answers health requests: a [`tower_service::Service`] for routers such as axum's, and with the
/// feature `server` also a `hyper::service::Service`.
///
/// Cheap to clone; clones share their state.
///
/// # Examples
///
/// ```
/// use health_core::Health;
/// use health_http::HealthService;
/// use http::{Request, StatusCode};
///
/// let service = HealthService::new(&Health::new());
/// let request = Request::get("/ready").body(()).unwrap();
/// let response = service.answer(&request);
/// assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE); // still starting
/// ```
#[derive(Clone, Debug)]
pub struct HealthService {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    health: Health,
    access: AccessPolicy,
    default_format: Format,
    live_fails_while_stopping: bool,
    /// Whether a [`HealthServer`](crate::HealthServer) serves the requests.
    has_own_server: bool,
    cache: RenderCache,
    #[cfg(feature = "ui")]
    timeline: Option<Timeline>,
    #[cfg(feature = "prometheus")]
    metrics: Option<Metrics>,
    #[cfg(feature = "prometheus")]
    requests: Option<prometheus::IntCounterVec>,
}

const NO_PATH: &str = "there is nothing at this path";
const NO_CHECK: &str = "no check of this name is registered";
const NO_GROUP: &str = "there is no group of this name";

/// Why a request is refused.
enum Rejection {
    Host(HostError),
    Query(QueryError),
    Method,
    Unauthorized,
    NotFound(Format, &'static str),
}

impl From<Rejection> for Response<Body> {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Host(error) => response::error(StatusCode::BAD_REQUEST, &error.to_string()),
            Rejection::Query(error) => {
                let code = match error {
                    QueryError::TooLong => StatusCode::URI_TOO_LONG,
                    QueryError::TooManyExcluded => StatusCode::BAD_REQUEST,
                };
                response::error(code, &error.to_string())
            }
            Rejection::Method => response::method_not_allowed(),
            Rejection::Unauthorized => response::unauthorized(),
            Rejection::NotFound(format, message) => response::not_found(format, message),
        }
    }
}

impl HealthService {
    /// Serves `health`, with the defaults of the [`builder`](Self::builder).
    pub fn new(health: &Health) -> Self {
        Self::builder(health).build()
    }

    /// Returns a builder for a service with other options.
    pub fn builder(health: &Health) -> HealthServiceBuilder {
        HealthServiceBuilder::new(health)
    }

    /// The response to `request`, whose body is not read.
    pub fn answer<B>(&self, request: &Request<B>) -> Response<Body> {
        let route = route(path(request));
        let response = self.inner.answer(request, route);
        let response = response.unwrap_or_else(Response::from);
        #[cfg(feature = "prometheus")]
        if let Some(requests) = &self.inner.requests {
            let route = route.map_or("other", Route::label);
            let status = response.status();
            requests.with_label_values(&[route, status.as_str()]).inc();
        }
        response
    }

    /// Adds the metrics of the server through which the requests come.
    #[cfg(all(feature = "prometheus", feature = "server"))]
    pub(crate) fn add_server(&self, counts: CountsReader) {
        if let Some(metrics) = &self.inner.metrics {
            metrics.add_server(counts);
        }
    }

    /// Records the timeline of the page from now on, if there is a page.
    #[cfg(any(feature = "server", feature = "ui"))]
    #[cfg_attr(not(feature = "ui"), expect(clippy::unused_self, reason = "no page"))]
    pub(crate) fn record_timeline(&self) -> impl Future<Output = ()> + Send + use<> {
        #[cfg(feature = "ui")]
        let timeline = self.inner.timeline.clone();
        #[cfg(feature = "ui")]
        let recording = timeline.map(|it| it.record(self.inner.health.subscribe()));
        async move {
            #[cfg(feature = "ui")]
            if let Some(recording) = recording {
                recording.await;
            }
        }
    }

    #[cfg(feature = "actix")]
    pub(crate) fn health(&self) -> &Health {
        &self.inner.health
    }

    /// Whether the service has a clone.
    #[cfg(feature = "actix")]
    pub(crate) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.inner) > 1
    }

    /// Whether any client gets more than a 404 at `path`.
    #[cfg(any(feature = "actix", feature = "axum"))]
    pub(crate) fn serves(&self, path: &str) -> bool {
        let access = &self.inner.access;
        let is_enabled = |route| match route {
            #[cfg(feature = "ui")]
            Route::Page | Route::PageState => self.inner.timeline.is_some(),
            #[cfg(not(feature = "ui"))]
            Route::Page | Route::PageState => false,
            #[cfg(feature = "prometheus")]
            Route::Metrics => self.inner.metrics.is_some(),
            #[cfg(not(feature = "prometheus"))]
            Route::Metrics => false,
            _ => true,
        };
        route(path).is_some_and(|route| {
            is_enabled(route) && access.access(route, access.has_tokens(), false) != Access::Hidden
        })
    }
}

/// The path of the request within the service.
///
/// `route_service("/api/live", service)` of axum keeps the whole path. The longest suffix that is a
/// route is used: `/live`. Without such a suffix, as in `/api/status`, the path stands for the
/// report.
fn path<B>(request: &Request<B>) -> &str {
    let path = request.uri().path();
    #[cfg(feature = "axum")]
    if route(path).is_none() && is_routed_exactly(request) {
        let mut suffixes = path.match_indices('/').filter_map(|(at, _)| path.get(at..));
        return suffixes
            .find(|suffix| route(suffix).is_some())
            .unwrap_or("/");
    }
    path
}

/// Whether a router has the service at exactly the path of this request.
#[cfg(feature = "axum")]
fn is_routed_exactly<B>(request: &Request<B>) -> bool {
    // In a nested router the matched path includes the prefix.
    let matched = request.extensions().get::<axum::extract::MatchedPath>();
    matched.is_some_and(|matched| matched.as_str().ends_with(request.uri().path()))
}

impl Inner {
    fn answer<B>(
        &self,
        request: &Request<B>,
        route: Option<Route<'_>>,
    ) -> Result<Response<Body>, Rejection> {
        // Other servers have rules of their own for `Host`, and HTTP/2 does not have it.
        if self.has_own_server {
            check_host(request.version(), request.headers()).map_err(Rejection::Host)?;
        }
        let route = route.ok_or(Rejection::NotFound(Format::Native, NO_PATH))?;
        if !matches!(*request.method(), Method::GET | Method::HEAD) {
            return Err(Rejection::Method);
        }
        let mut representation = Representation::negotiate(request, route, self.default_format)
            .map_err(Rejection::Query)?;
        let format = representation.format;
        let is_component = matches!(
            route,
            Route::Actuator(ActuatorPath::Component(_) | ActuatorPath::Member { .. })
        );
        let route = match route {
            Route::Actuator(path) => self
                .resolve(path)
                .ok_or(Rejection::NotFound(format, NO_PATH))?,
            other => other,
        };
        let authorized =
            self.access.has_tokens() && token::is_presented(&self.access.tokens, request.headers());
        let excludes = !representation.excluded.is_empty();
        let status_only = match self.access.access(route, authorized, excludes) {
            Access::Full => false,
            Access::StatusOnly => {
                representation.excluded.clear();
                true
            }
            // 404 instead of 401, so that the names of checks stay private.
            Access::Unauthorized if is_component => {
                return Err(Rejection::NotFound(format, NO_PATH));
            }
            Access::Unauthorized => return Err(Rejection::Unauthorized),
            Access::Hidden => return Err(Rejection::NotFound(format, NO_PATH)),
        };
        let response = match route {
            Route::Report | Route::Probe(Probe::Health) => {
                self.report(None, &representation, status_only)
            }
            Route::Group(name) => self.report(Some(name), &representation, status_only),
            Route::Probe(probe) => Some(self.probe(probe, &representation, status_only)),
            Route::Check(name) => self.check(name, format),
            Route::Checks => {
                let report = self.health.report();
                let body = self.cache.get(report.revision, CacheKey::Checks, || {
                    native::checks(&report)
                });
                Some(response::json(body))
            }
            Route::Summary => {
                let report = self.health.report();
                let render = || native::summary(&report);
                let body = self.cache.get(report.revision, CacheKey::Summary, render);
                Some(response::json(body))
            }
            Route::History(name) => self.history(name),
            Route::Extension(name) => self.extension(name),
            Route::Events => Some(response::events(
                &self.health,
                request.method(),
                self.has_own_server,
            )),
            #[cfg(feature = "ui")]
            Route::Page => self.timeline.as_ref().map(|_| page::document()),
            #[cfg(feature = "ui")]
            Route::PageState => self.timeline.as_ref().map(|timeline| {
                let query = request.uri().query().unwrap_or_default();
                page::state(&self.health, timeline, query)
            }),
            #[cfg(feature = "prometheus")]
            Route::Metrics => self.metrics.as_ref().map(Metrics::response),
            _ => None,
        };
        response.ok_or(match route {
            Route::Check(_) | Route::History(_) => Rejection::NotFound(format, NO_CHECK),
            Route::Group(_) => Rejection::NotFound(format, NO_GROUP),
            _ => Rejection::NotFound(format, NO_PATH),
        })
    }

    /// What a path of Spring Boot Actuator stands for; `None` if there is no such component.
    ///
    /// A group comes before a check of the same name. `liveness` and `readiness` always exist.
    fn resolve<'a>(&self, path: ActuatorPath<'a>) -> Option<Route<'a>> {
        let health = &self.health;
        let is_group = |name| health.group_verdict(name).is_some();
        let probe = |name| match name {
            "liveness" => Some(Probe::Live),
            "readiness" => Some(Probe::Ready),
            _ => None,
        };
        match path {
            ActuatorPath::Node => Some(Route::Report),
            // A group that replaces the probe must not hide a maintenance.
            ActuatorPath::Component("readiness")
                if health.verdict(Probe::Ready).status == NodeStatus::Maintenance =>
            {
                Some(Route::Probe(Probe::Ready))
            }
            ActuatorPath::Component(name) if is_group(name) => Some(Route::Group(name)),
            ActuatorPath::Component(name) => match probe(name) {
                Some(probe) => Some(Route::Probe(probe)),
                None => health.check(name).map(|_| Route::Check(name)),
            },
            ActuatorPath::Member { group, check } => {
                let is_member = if is_group(group) {
                    health.group_report(group)?.check(check).is_some()
                } else {
                    let probe = probe(group)?;
                    health.check(check)?.spec.impact_for(probe).is_some()
                };
                is_member.then_some(Route::Check(check))
            }
        }
    }

    /// Responds with the report of the node or a group; `None` if there is no such group.
    fn report(
        &self,
        group: Option<&str>,
        representation: &Representation,
        status_only: bool,
    ) -> Option<Response<Body>> {
        let Representation {
            format,
            verbose,
            ref excluded,
        } = *representation;
        let report = match group {
            None => self.health.report(),
            Some(name) => self.health.group_report(name)?,
        };
        let status = report.status;
        if status == NodeStatus::Starting {
            warn_if_unstarted(&self.health);
        }
        let passing = if excluded.is_empty() {
            matches!(status, NodeStatus::Healthy | NodeStatus::Degraded)
        } else {
            let health = &self.health;
            let is_excluded = |name: &str| excluded.contains(name);
            match group {
                None => passes_without(health, Probe::Health, &report, is_excluded),
                Some(name) => group_passes_without(health, name, &report, is_excluded)?,
            }
        };
        let render = || {
            let groups = self.health.group_names();
            format.render(&Subject {
                scope: group.map_or(Scope::Node { groups: &groups }, Scope::Group),
                status,
                passing,
                message: (!status_only).then_some(&report.message),
                report: (!status_only).then_some(&report),
                uptime: report.uptime,
                verbose,
                excluded,
            })
        };
        let body = if excluded.is_empty() {
            let key = CacheKey::Report {
                group: group.map(str::to_owned),
                format,
                verbose,
                status_only,
            };
            self.cache.get(report.revision, key, render)
        } else {
            render().into()
        };
        Some(response::from_status(passing, status, format, body))
    }

    /// Responds to a readiness, liveness or startup probe. The cost does not depend on the number
    /// of checks, unless the client asks for the Kubernetes format, which lists them.
    fn probe(
        &self,
        probe: Probe,
        representation: &Representation,
        status_only: bool,
    ) -> Response<Body> {
        let Representation {
            format,
            verbose,
            ref excluded,
        } = *representation;
        let health = &self.health;
        let verdict = health.verdict(probe);
        let status = verdict.status;
        if status != NodeStatus::Healthy {
            warn_if_unstarted(health);
        }
        let passes = if excluded.is_empty() {
            verdict.passing
        } else {
            passes_without(health, probe, &health.report(), |name| {
                excluded.contains(name)
            })
        };
        let fails_while_stopping = probe == Probe::Live && self.live_fails_while_stopping;
        let passing = passes && !(fails_while_stopping && status == NodeStatus::Stopping);
        let lists_checks = format == Format::Kubernetes && !status_only && (verbose || !passing);
        let report = lists_checks.then(|| health.report());
        let body = format.render(&Subject {
            scope: Scope::Probe(probe),
            status,
            passing,
            message: (!status_only).then_some(&verdict.message),
            report: report.as_deref(),
            uptime: if probe == Probe::Live {
                health.uptime()
            } else {
                Duration::ZERO
            },
            verbose,
            excluded,
        });
        response::from_status(passing, status, format, body.into())
    }

    fn extension(&self, name: &str) -> Option<Response<Body>> {
        let json = extension_json(&self.health, name)?;
        Some(response::json(json.to_string().into_bytes()))
    }

    fn check(&self, name: &str, format: Format) -> Option<Response<Body>> {
        let check = self.health.check(name)?;
        let status = match check.status {
            CheckStatus::Healthy => NodeStatus::Healthy,
            CheckStatus::Degraded => NodeStatus::Degraded,
            _ => NodeStatus::Unhealthy,
        };
        let passing = status != NodeStatus::Unhealthy;
        let body = format.render_check(&check);
        Some(response::from_status(passing, status, format, body.into()))
    }

    fn history(&self, name: &str) -> Option<Response<Body>> {
        let check = self.health.check(name)?;
        let history = self.health.history(name)?;
        Some(response::json(native::history(&check, &history)))
    }
}

#[cfg(feature = "server")]
impl<B> hyper::service::Service<Request<B>> for HealthService {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Response<Body>, Infallible>>;

    fn call(&self, request: Request<B>) -> Self::Future {
        ready(Ok(self.answer(&request)))
    }
}

impl<B> tower_service::Service<Request<B>> for HealthService {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        ready(Ok(self.answer(&request)))
    }
}
