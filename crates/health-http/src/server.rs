//! The HTTP server of [`HealthServer`](crate::HealthServer): listens, limits and closes connections.

mod accept_loop;
mod address;
mod bind_error;
mod connection;
mod counts;
mod handle;
pub(crate) mod health_server;
mod limits;
mod listener;
mod tcp_socket;
mod transport;
#[cfg(unix)]
mod unix_socket;

use std::convert::Infallible;
use std::future::{Future, pending};
use std::io;
use std::sync::mpsc;
use std::thread;

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::Service;
use tokio::runtime;
use tokio::sync::oneshot;

use crate::body::Body;
use accept_loop::AcceptLoop;
use connection::Shared;
use transport::Transport;

pub use address::{Address, LocalAddr};
pub use bind_error::BindError;
pub use counts::ServerCounts;
pub use handle::{CountsReader, ServerHandle};
pub use limits::Limits;
pub use listener::Listener;

/// Why a bound server could not be started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// Called outside of a tokio runtime.
    #[error("there is no tokio runtime here; call `serve` within the application's")]
    NoRuntime,
    /// The socket could not be handed to the runtime.
    #[error("the runtime cannot take the listener: {0}")]
    Listener(io::Error),
    /// The runtime of the server's own thread could not be built.
    #[error("cannot build the runtime of the health thread: {0}")]
    Runtime(io::Error),
    /// The thread could not be started.
    #[error("cannot start the health thread: {0}")]
    Thread(io::Error),
}

/// A bound server for any hyper service, not serving yet.
#[derive(Debug)]
#[must_use = "a server does nothing until `serve` is called"]
pub struct Server<S> {
    listener: Listener,
    service: S,
    limits: Limits,
    pub(crate) transport: Transport,
}

impl<S> Server<S>
where
    S: Service<Request<Incoming>, Response = Response<Body>, Error = Infallible>
        + Clone
        + Send
        + Sync
        + 'static,
    S::Future: Send,
{
    /// Creates a server. The service is cloned for each connection.
    pub fn new(listener: Listener, service: S, limits: Limits) -> Self {
        Self {
            listener,
            service,
            limits,
            transport: Transport::default(),
        }
    }

    /// The address that clients connect to.
    pub fn local_addr(&self) -> &LocalAddr {
        self.listener.local_addr()
    }

    /// Serves on the caller's runtime.
    ///
    /// # Errors
    ///
    /// Fails outside a tokio runtime, or if the listener cannot start.
    #[expect(clippy::disallowed_methods, reason = "the handle ends this task")]
    pub fn serve(self) -> Result<ServerHandle, ServeError> {
        if runtime::Handle::try_current().is_err() {
            return Err(ServeError::NoRuntime);
        }
        let (server, handle) = self.start(pending())?;
        drop(tokio::spawn(server));
        Ok(handle)
    }

    /// Serves on a thread and runtime of its own, where a stalled application cannot stop it.
    ///
    /// # Errors
    ///
    /// Fails if the thread, its runtime or the listener cannot start.
    pub fn serve_on_own_thread(self) -> Result<ServerHandle, ServeError> {
        self.serve_on_own_thread_with(pending())
    }

    /// Serves on a thread of its own, which also runs `task` until the server closes.
    pub(crate) fn serve_on_own_thread_with(
        self,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> Result<ServerHandle, ServeError> {
        let (sender, started) = mpsc::sync_channel(1);
        let run = move || {
            let mut runtime = runtime::Builder::new_current_thread();
            let runtime = runtime.enable_io().enable_time().build();
            let started = runtime.map_err(ServeError::Runtime).and_then(|runtime| {
                let context = runtime.enter();
                let (server, handle) = self.start(task)?;
                drop(context);
                Ok((runtime, server, handle))
            });
            match started {
                Err(error) => drop(sender.send(Err(error))),
                Ok((runtime, server, handle)) => {
                    drop(sender.send(Ok(handle)));
                    runtime.block_on(server);
                }
            }
        };
        let thread = thread::Builder::new().name("health-http".to_owned());
        thread.spawn(run).map_err(ServeError::Thread)?;
        let gone = |_| ServeError::Thread(io::ErrorKind::BrokenPipe.into());
        started.recv().map_err(gone)?
    }

    /// Hands the listener to the current runtime. The server runs while the future is polled.
    /// `task` runs with it, and is dropped before [`ServerHandle::close`] returns.
    fn start<T: Future<Output = ()> + Send>(
        self,
        task: T,
    ) -> Result<(impl Future<Output = ()> + Send + use<S, T>, ServerHandle), ServeError> {
        let local = self.listener.local_addr().clone();
        let acceptor = self.listener.activate().map_err(ServeError::Listener)?;
        let shared = Shared::new(self.limits);
        let (keep_open, closed) = oneshot::channel();
        let (ending, ended) = oneshot::channel();
        let accept_loop = AcceptLoop::new(self.service, self.transport, shared.clone());
        let server = async move {
            let task = async {
                task.await;
                pending::<()>().await;
            };
            tokio::select! {
                () = accept_loop.run(acceptor, closed) => {}
                () = task => {}
            }
            // The handle may be gone.
            let _ = ending.send(());
        };
        Ok((server, ServerHandle::new(keep_open, ended, shared, local)))
    }
}
