//! The options of a health service.

use std::sync::Arc;

use health_core::Health;
#[cfg(feature = "prometheus")]
use prometheus::{IntCounterVec, Registry};

use super::access::AccessPolicy;
use super::render_cache::RenderCache;
use super::token::Token;
use super::{HealthService, Inner};
use crate::formats::Format;
#[cfg(feature = "prometheus")]
use crate::metrics::{Metrics, request_counter};
#[cfg(feature = "ui")]
use crate::page::Timeline;

/// The options of a health service; made by [`HealthService::builder`].
#[derive(Clone, Debug)]
#[must_use = "call `build`"]
#[allow(clippy::struct_excessive_bools, reason = "independent options")]
pub struct HealthServiceBuilder {
    health: Health,
    live_fails_while_stopping: bool,
    default_format: Format,
    pub(crate) access: AccessPolicy,
    pub(crate) has_own_server: bool,
    #[cfg(feature = "ui")]
    has_page: bool,
    /// The registries of the application.
    #[cfg(feature = "prometheus")]
    pub(crate) registries: Vec<Registry>,
    #[cfg(feature = "prometheus")]
    has_metrics: bool,
    /// The request counter, which the probe address and the internal address share.
    #[cfg(feature = "prometheus")]
    pub(crate) requests: Option<IntCounterVec>,
}

impl HealthServiceBuilder {
    pub(crate) fn new(health: &Health) -> Self {
        Self {
            health: health.clone(),
            live_fails_while_stopping: false,
            default_format: Format::Native,
            access: AccessPolicy::default(),
            has_own_server: false,
            #[cfg(feature = "ui")]
            has_page: true,
            #[cfg(feature = "prometheus")]
            registries: Vec::new(),
            #[cfg(feature = "prometheus")]
            has_metrics: true,
            #[cfg(feature = "prometheus")]
            requests: None,
        }
    }

    /// Fails liveness as soon as the node is stopping. Off by default, because an orchestrator
    /// that restarts on failed liveness would cut the drain short.
    pub fn live_fails_while_stopping(mut self) -> Self {
        self.live_fails_while_stopping = true;
        self
    }

    /// Sets the format for requests that select none; [`Format::Native`] by default. Use it for
    /// clients that expect another format and cannot be changed.
    ///
    /// `?format=` and `Accept` still choose another format, but `application/json` means this one if
    /// it is JSON.
    ///
    /// # Examples
    ///
    /// ```
    /// # use health_core::Health;
    /// use health_http::{Format, HealthService};
    ///
    /// // `/health` answers `{"status":"UP"}`.
    /// let service = HealthService::builder(&Health::new())
    ///     .status_only()
    ///     .default_format(Format::Actuator)
    ///     .build();
    /// ```
    pub fn default_format(mut self, format: Format) -> Self {
        self.default_format = format;
        self
    }

    /// Does not serve the page.
    #[cfg(feature = "ui")]
    pub fn without_page(mut self) -> Self {
        self.has_page = false;
        self
    }

    /// Shows the status only: the codes, and bodies without names, messages and figures.
    ///
    /// The paths of checks, histories, summary, metrics, events and page do not exist then (404),
    /// unless the client has a [`token`](Self::token). `exclude` is ignored.
    pub fn status_only(mut self) -> Self {
        self.access.status_only = true;
        self
    }

    /// Does not serve `/metrics`, for an application that has its own: see
    /// [`HealthCollector`](crate::HealthCollector).
    #[cfg(feature = "prometheus")]
    pub fn without_metrics(mut self) -> Self {
        self.has_metrics = false;
        self
    }

    /// Requires a bearer token for everything but the probes: 401 without one. The groups and checks
    /// of Spring Boot's paths are 404 then, as if they did not exist.
    ///
    /// The probes show clients without a token the status only, and do not let them exclude checks.
    /// Together with [`status_only`](Self::status_only) the status of the node and of groups stays
    /// public as well. Each call adds a valid token, so that clients can change to a new one at any time.
    ///
    /// # Examples
    ///
    /// ```
    /// # use health_core::Health;
    /// # use health_http::{HealthService, Token};
    /// let token = Token::new("Zm9vYmFy0123456789")?;
    /// let service = HealthService::builder(&Health::new()).token(token).build();
    /// # Ok::<(), health_http::TokenError>(())
    /// ```
    pub fn token(mut self, token: Token) -> Self {
        self.access.tokens.push(token);
        self
    }

    /// Serves the probes only, and 404 elsewhere. Use it for a public address if an internal
    /// address serves the details (see
    /// [`bind_with_internal`](crate::HealthServerBuilder::bind_with_internal)).
    pub fn probes_only(mut self) -> Self {
        self.access.probes_only = true;
        self
    }

    /// Serves the application's `registry` at `/metrics` too. A metric whose name is taken is left out.
    ///
    /// # Examples
    ///
    /// ```
    /// # use health_core::Health;
    /// # use health_http::HealthServer;
    /// let registry = prometheus::Registry::new();
    /// let builder = HealthServer::builder(&Health::new())
    ///     .service(|service| service.registry(registry.clone()));
    /// ```
    #[cfg(feature = "prometheus")]
    pub fn registry(mut self, registry: Registry) -> Self {
        self.registries.push(registry);
        self
    }

    /// Builds the service. Logs a warning if the options hide a registry from all clients.
    pub fn build(self) -> HealthService {
        let service = self.build_without_recording();
        #[cfg(feature = "ui")]
        if service.inner.timeline.is_some() {
            service.inner.health.spawn(service.record_timeline());
        }
        service
    }

    /// The caller runs [`HealthService::record_timeline`].
    pub(crate) fn build_without_recording(self) -> HealthService {
        #[cfg(any(feature = "prometheus", feature = "ui"))]
        let has_details = self.access.has_details();
        #[cfg(feature = "prometheus")]
        let registries = if self.has_metrics && has_details {
            Some(self.registries)
        } else {
            if !self.registries.is_empty() {
                tracing::warn!(
                    "`registry` has no effect: `without_metrics`, `probes_only`, or `status_only` without a token turns /metrics off"
                );
            }
            None
        };
        // The names of the metrics are constants, which tests register.
        #[cfg(feature = "prometheus")]
        let requests = self
            .requests
            .or_else(|| registries.as_ref().and_then(|_| request_counter().ok()));
        #[cfg(feature = "prometheus")]
        let metrics = registries
            .zip(requests.as_ref())
            .and_then(|(added, requests)| {
                Metrics::new(&self.health, requests, added)
                    .inspect_err(|error| tracing::error!(%error, "there are no metrics"))
                    .ok()
            });
        let inner = Inner {
            #[cfg(feature = "ui")]
            timeline: (self.has_page && has_details).then(Timeline::default),
            #[cfg(feature = "prometheus")]
            metrics,
            #[cfg(feature = "prometheus")]
            requests,
            health: self.health,
            access: self.access,
            default_format: self.default_format,
            live_fails_while_stopping: self.live_fails_while_stopping,
            has_own_server: self.has_own_server,
            cache: RenderCache::default(),
        };
        HealthService {
            inner: Arc::new(inner),
        }
    }
}
