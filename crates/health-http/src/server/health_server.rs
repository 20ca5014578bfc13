//! The server that an application starts: a bound address with the health service on it.

use health_core::Health;
use health_core::integration::watch_runtime;
use tokio::runtime;

use super::{Address, BindError, Limits, Listener, LocalAddr, ServeError, Server, ServerHandle};
use crate::service::{HealthService, HealthServiceBuilder};

/// The options of a health server.
#[derive(Clone, Debug)]
#[must_use = "call `bind`"]
pub struct HealthServerBuilder {
    health: Health,
    limits: Limits,
    has_own_thread: bool,
    service: HealthServiceBuilder,
}

/// A bound health server. The system queues clients until [`serve`](Self::serve) is called.
///
/// Bind and serve it before a slow initialization: it answers `starting` meanwhile.
///
/// # Examples
///
/// ```
/// use health_core::Health;
/// use health_http::HealthServer;
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let health = Health::new();
/// let server = HealthServer::builder(&health).bind("127.0.0.1:0")?.serve()?;
/// println!("listening on http://{}", server.local_addr());
/// health.start()?;
/// // … until the application ends, then:
/// server.close().await;
/// # Ok(()) }
/// ```
#[derive(Debug)]
#[must_use = "a server does nothing until `serve` is called"]
pub struct HealthServer {
    server: Server<HealthService>,
    internal: Option<Server<HealthService>>,
    health: Health,
    has_own_thread: bool,
    /// The service that shows the details: that of the internal address, if there is one.
    details: HealthService,
}

impl HealthServer {
    /// Returns a builder for a server of `health`.
    pub fn builder(health: &Health) -> HealthServerBuilder {
        HealthServerBuilder {
            service: HealthService::builder(health),
            health: health.clone(),
            limits: Limits::default(),
            has_own_thread: false,
        }
    }

    /// The address that clients connect to, with its real port.
    pub fn local_addr(&self) -> &LocalAddr {
        self.server.local_addr()
    }

    /// The internal address, if there is one.
    pub fn internal_addr(&self) -> Option<&LocalAddr> {
        self.internal.as_ref().map(Server::local_addr)
    }

    /// Starts serving; must be called within the application's tokio runtime.
    ///
    /// The server of the internal address is [`ServerHandle::internal`], and closes with the other.
    ///
    /// # Errors
    ///
    /// Fails outside a tokio runtime, or if the listener or its thread cannot start.
    pub fn serve(self) -> Result<ServerHandle, ServeError> {
        let has_own_thread = self.has_own_thread;
        let handle = if has_own_thread {
            let application = runtime::Handle::try_current().map_err(|_| ServeError::NoRuntime)?;
            watch_runtime(&self.health, application).map_err(ServeError::Thread)?;
            self.server
                .serve_on_own_thread_with(self.details.record_timeline())?
        } else {
            self.server.serve()?
        };
        #[cfg(feature = "prometheus")]
        self.details.add_server(handle.counts_reader());
        Ok(match self.internal {
            None => handle,
            Some(internal) if has_own_thread => {
                handle.with_internal(internal.serve_on_own_thread()?)
            }
            Some(internal) => handle.with_internal(internal.serve()?),
        })
    }
}

impl HealthServerBuilder {
    /// The limits on connections and requests.
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// Serves on a thread and runtime of its own, so that probes are answered while the application is
    /// stalled. If the runtime of the application does not respond while the node is running, readiness
    /// fails after 3 s, and liveness after 10 s.
    ///
    /// A suspension of the process (a SIGSTOP, a frozen container) is not mistaken for a stall. The
    /// results of its checks grow old meanwhile, so the node may be unready until the overdue checks
    /// have run.
    pub fn own_thread(mut self) -> Self {
        self.has_own_thread = true;
        self
    }

    /// Sets the options of the [`HealthService`].
    ///
    /// # Examples
    ///
    /// ```
    /// # use health_core::Health;
    /// # use health_http::HealthServer;
    /// let builder = HealthServer::builder(&Health::new())
    ///     .service(|service| service.live_fails_while_stopping());
    /// ```
    pub fn service(
        mut self,
        configure: impl FnOnce(HealthServiceBuilder) -> HealthServiceBuilder,
    ) -> Self {
        self.service = configure(self.service);
        self
    }

    /// Binds `address`: `HOST:PORT`, `[IPV6]:PORT` or `unix:PATH`.
    ///
    /// `localhost:PORT` listens on `127.0.0.1` and `[::1]`, and `[::]:PORT` on all addresses of IPv6 and
    /// IPv4: see [`Listener::bind`].
    ///
    /// # Errors
    ///
    /// The address is malformed, in use, or not allowed.
    pub fn bind<A>(self, address: A) -> Result<HealthServer, BindError>
    where
        A: TryInto<Address>,
        BindError: From<A::Error>,
    {
        let listener = Listener::bind(address, &self.limits)?;
        Ok(self.on(listener))
    }

    /// Binds two addresses: a public one for the probes only, and an internal one for everything.
    ///
    /// The first answers 404 for everything but the probes, so that no token is needed there.
    /// [`status_only`](HealthServiceBuilder::status_only) and
    /// [`probes_only`](HealthServiceBuilder::probes_only) apply to the first only. With
    /// [`own_thread`](Self::own_thread), each has a thread of its own.
    ///
    /// # Errors
    ///
    /// Fails if an address is malformed, in use or not permitted.
    ///
    /// # Examples
    ///
    /// ```
    /// # use health_core::Health;
    /// # use health_http::HealthServer;
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let server = HealthServer::builder(&Health::new())
    ///     .bind_with_internal("127.0.0.1:0", "127.0.0.1:0")?
    ///     .serve()?;
    /// let internal = server.internal().map(|internal| internal.local_addr());
    /// println!("probes on {}, details on {internal:?}", server.local_addr());
    /// server.close().await;
    /// # Ok(()) }
    /// ```
    pub fn bind_with_internal<A, B>(self, probes: A, internal: B) -> Result<HealthServer, BindError>
    where
        A: TryInto<Address>,
        B: TryInto<Address>,
        BindError: From<A::Error> + From<B::Error>,
    {
        let probes = Listener::bind(probes, &self.limits)?;
        let internal = Listener::bind(internal, &self.limits)?;
        Ok(self.on_with_internal(probes, internal))
    }

    /// Serves on a socket that is bound already.
    pub fn on(self, listener: Listener) -> HealthServer {
        let service = self.build_service(self.service.clone());
        HealthServer {
            details: service.clone(),
            server: Server::new(listener, service, self.limits),
            internal: None,
            health: self.health,
            has_own_thread: self.has_own_thread,
        }
    }

    /// Serves on two sockets that are bound already: one for the probes only, and one for
    /// everything.
    pub fn on_with_internal(mut self, probes: Listener, internal: Listener) -> HealthServer {
        #[cfg(feature = "prometheus")]
        {
            self.service.requests = crate::metrics::request_counter().ok();
        }
        let mut internal_service = self.service.clone();
        internal_service.access.status_only = false;
        internal_service.access.probes_only = false;
        let details = self.build_service(internal_service);
        #[cfg(feature = "prometheus")]
        self.service.registries.clear();
        self.service.access.probes_only = true;
        HealthServer {
            internal: Some(Server::new(internal, details.clone(), self.limits.clone())),
            details,
            ..self.on(probes)
        }
    }

    fn build_service(&self, mut service: HealthServiceBuilder) -> HealthService {
        service.has_own_server = true;
        if self.has_own_thread {
            // The server's thread records the timeline, so that a stall shows while it lasts.
            service.build_without_recording()
        } else {
            service.build()
        }
    }
}
