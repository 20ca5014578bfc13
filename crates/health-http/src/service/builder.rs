//! The options of a health service.

use std::sync::Arc;

use health_core::Health;
#[cfg(feature = "prometheus")]
use prometheus::Registry;

use super::access::AccessPolicy;
use super::token::Token;
use super::{HealthService, Inner};
use crate::formats::Format;
use crate::metrics::MetricsState;
#[cfg(feature = "prometheus")]
use crate::metrics::prometheus::MetricsEndpoint;

/// The options of a health service; made by [`HealthService::builder`].
#[derive(Clone, Debug)]
#[must_use = "mount it, or call `build`"]
pub struct HealthServiceBuilder {
    health: Health,
    live_fails_while_stopping: bool,
    default_format: Format,
    prefix: String,
    access: AccessPolicy,
    pub(crate) has_own_server: bool,
    /// The registries of the application.
    #[cfg(feature = "prometheus")]
    registries: Vec<Registry>,
    #[cfg(feature = "prometheus")]
    has_metrics: bool,
}

impl HealthServiceBuilder {
    pub(crate) fn new(health: &Health) -> Self {
        Self {
            health: health.clone(),
            live_fails_while_stopping: false,
            default_format: Format::Native,
            prefix: String::new(),
            access: AccessPolicy {
                status_only: true,
                tokens: Vec::new(),
            },
            has_own_server: false,
            #[cfg(feature = "prometheus")]
            registries: Vec::new(),
            #[cfg(feature = "prometheus")]
            has_metrics: true,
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
    ///     .default_format(Format::Actuator)
    ///     .build();
    /// ```
    pub fn default_format(mut self, format: Format) -> Self {
        self.default_format = format;
        self
    }

    /// Puts `prefix` before all paths: with `/internal` they are `/internal/health`, `/internal/readyz`,
    /// `/internal/metrics`, and so on. Slashes around it do not matter.
    pub fn prefix(mut self, prefix: &str) -> Self {
        let segments = prefix.split('/').filter(|segment| !segment.is_empty());
        self.prefix = segments.flat_map(|segment| ["/", segment]).collect();
        self
    }

    /// Shows the details: the checks with their messages at `/health`, the page, the events and the metrics. Every
    /// client sees them, unless a [`token`](Self::token) is set. This is the default of a `HealthServer`.
    pub fn details(mut self) -> Self {
        self.access.status_only = false;
        self
    }

    /// Shows the status only: the codes, and bodies without names, messages and values. This is the default,
    /// except in a `HealthServer`.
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

    /// Shows the details to clients that send this bearer token. Other clients get 401, or 404 for the groups and
    /// checks of Spring Boot's paths.
    ///
    /// The probes show clients without a token the status only, and do not let them exclude checks. So do `/health`
    /// and the groups, unless [`details`](Self::details) is set: then they require the token too.
    /// Each call adds a valid token, so that clients can change to a new one at any time.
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

    /// Serves the application's `registry` at `/metrics` too, which needs [`details`](Self::details) or a
    /// [`token`](Self::token). A metric whose name is taken is left out.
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
        #[cfg(feature = "prometheus")]
        let metrics = if self.has_metrics && self.access.has_details() {
            MetricsEndpoint::new(&self.health, self.registries)
                .inspect_err(|error| tracing::error!(%error, "there are no metrics"))
                .ok()
        } else {
            if !self.registries.is_empty() {
                tracing::warn!(
                    "`registry` has no effect: /metrics needs `details` or a token, and `without_metrics` turns it off"
                );
            }
            None
        };
        let inner = Inner {
            #[cfg(feature = "prometheus")]
            metrics,
            counters: MetricsState::of(&self.health),
            health: self.health,
            access: self.access,
            default_format: self.default_format,
            live_fails_while_stopping: self.live_fails_while_stopping,
            has_own_server: self.has_own_server,
            prefix: self.prefix,
            #[cfg(any(feature = "actix", feature = "axum"))]
            warned_hidden: std::sync::Once::new(),
        };
        HealthService {
            inner: Arc::new(inner),
        }
    }
}
