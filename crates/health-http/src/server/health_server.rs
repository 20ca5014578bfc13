//! The server that an application starts: a bound address with the health service on it.

use std::fmt::Display;
use std::io;
use std::time::Duration;

use health_core::Health;
use health_core::integration::watch_runtime;

use super::{Address, BindError, Limits, Listener, Server, ServerHandle, current_runtime};
use crate::metrics::MetricsState;
use crate::service::{HealthService, HealthServiceBuilder};

/// The options of a health server.
#[derive(Clone, Debug)]
#[must_use = "call `bind`"]
pub struct HealthServerBuilder {
    health: Health,
    pub(super) limits: Limits,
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
    health: Health,
    has_own_thread: bool,
}

impl HealthServer {
    /// Returns a builder for a server of `health`, which shows the details by default. To serve the status on one
    /// address and the details on another, start two servers.
    pub fn builder(health: &Health) -> HealthServerBuilder {
        HealthServerBuilder {
            service: HealthService::builder(health).details(),
            health: health.clone(),
            limits: Limits::default(),
            has_own_thread: false,
        }
    }

    /// The address that clients connect to, with its real port.
    pub fn local_addr(&self) -> &Address {
        self.server.local_addr()
    }

    /// Starts serving; must be called within the application's tokio runtime.
    ///
    /// # Errors
    ///
    /// Fails outside a tokio runtime, or if the listener or its thread cannot start.
    pub fn serve(self) -> io::Result<ServerHandle> {
        let handle = if self.has_own_thread {
            watch_runtime(&self.health, current_runtime()?)?;
            self.server.serve_on_own_thread()?
        } else {
            self.server.serve()?
        };
        MetricsState::of(&self.health).add_server(handle.shared.clone());
        Ok(handle)
    }
}

impl HealthServerBuilder {
    /// Sets the maximum number of open connections: 512 by default, at least 1.
    ///
    /// At this number, a new connection replaces the one that has been inactive for longest: since
    /// it connected, began a request, or read part of a response. More bytes of the same request do
    /// not count. A client that sends its request within 200 ms is replaced only if more than
    /// `limit` connections or requests arrive in these 200 ms.
    ///
    /// The default leaves half of the usual 1024 file descriptors to the application, and limits the
    /// memory for partial requests to 13 MiB.
    pub fn max_connections(mut self, limit: usize) -> Self {
        self.limits.connections = limit.max(1);
        self
    }

    /// Sets how long the head of a request may take from its first byte, and how long a new connection may take to
    /// send that byte: 5 s by default.
    pub fn header_timeout(mut self, limit: Duration) -> Self {
        self.limits.header_timeout = limit;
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
    /// - `localhost` listens on `127.0.0.1` and `[::1]` at the same port, if the machine has both.
    ///   [`local_addr`](HealthServer::local_addr) is the first.
    /// - Any other host name listens on each of its addresses that the machine has.
    /// - `[::]:PORT` listens on all addresses of IPv6 and IPv4, and works without IPv6 too.
    ///   `0.0.0.0:PORT` listens on all addresses of IPv4.
    ///
    /// # Errors
    ///
    /// The address is malformed, in use, or not allowed.
    pub fn bind(mut self, address: impl Display) -> Result<HealthServer, BindError> {
        let listener = Listener::bind(&address.to_string())?;
        self.service.has_own_server = true;
        Ok(HealthServer {
            server: Server::new(listener, self.service.build(), self.limits),
            health: self.health,
            has_own_thread: self.has_own_thread,
        })
    }
}
