//! Addresses, errors and the handle of a [`HealthServer`](crate::HealthServer).

mod accept_loop;
mod address;
mod connection;
mod error;
mod handle;
pub(crate) mod health_server;
mod limits;
mod listener;
mod tcp_socket;
#[cfg(test)]
mod tests;
mod transport;
#[cfg(unix)]
mod unix_socket;

use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::sync::mpsc;

use health_core::integration::util::spawn_thread;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::Service;
use tokio::runtime;
use tokio::sync::oneshot;

use crate::body::Body;
use accept_loop::AcceptLoop;
use transport::Transport;

pub use address::{Address, ToAddress};
pub(crate) use connection::{ServerCounts, Shared};
pub use error::{BindError, ServeError};
pub use handle::ServerHandle;
pub(crate) use limits::Limits;
pub(crate) use listener::BoundListener;

/// The runtime of the caller.
fn current_runtime() -> io::Result<runtime::Handle> {
    runtime::Handle::try_current().map_err(io::Error::other)
}

/// A bound server for any hyper service, not serving yet.
#[derive(Debug)]
pub(crate) struct Server<S> {
    listener: BoundListener,
    service: S,
    limits: Limits,
    pub(crate) transport: Transport,
}

impl<S> Server<S>
where
    S: Service<Request<Incoming>, Response = Response<Body>, Error = Infallible, Future: Send>,
    S: Clone + Send + Sync + 'static,
{
    /// Creates a server. The service is cloned for each connection.
    pub(crate) fn new(listener: BoundListener, service: S, limits: Limits) -> Self {
        Self {
            listener,
            service,
            limits,
            transport: Transport::default(),
        }
    }

    /// The address that clients connect to.
    pub(crate) fn local_addr(&self) -> &Address {
        self.listener.local_addr()
    }

    /// Serves on the caller's runtime.
    pub(crate) fn serve(self) -> io::Result<ServerHandle> {
        let runtime = current_runtime()?;
        let (server, handle) = self.start()?;
        drop(runtime.spawn(server));
        Ok(handle)
    }

    /// Serves on a dedicated thread and runtime, which a stalled application cannot stop.
    pub(crate) fn serve_on_own_thread(self) -> io::Result<ServerHandle> {
        let (sender, started) = mpsc::sync_channel(1);
        spawn_thread("health-http", move || match self.start_on_new_runtime() {
            Ok((runtime, server, handle)) => {
                let _ = sender.send(Ok(handle));
                runtime.block_on(server);
            }
            Err(error) => {
                let _ = sender.send(Err(error));
            }
        })?;
        started
            .recv()
            .map_err(|_| io::Error::other("the server's thread panicked"))?
    }

    /// Like [`start`](Self::start), on a new single-threaded runtime.
    fn start_on_new_runtime(
        self,
    ) -> io::Result<(
        runtime::Runtime,
        impl Future<Output = ()> + use<S>,
        ServerHandle,
    )> {
        let runtime = runtime::Builder::new_current_thread()
            .enable_io()
            .enable_time()
            .build()?;
        let context = runtime.enter();
        let (server, handle) = self.start()?;
        drop(context);
        Ok((runtime, server, handle))
    }

    /// Hands the listener to the current runtime. The server runs while the future is polled.
    fn start(self) -> io::Result<(impl Future<Output = ()> + Send + use<S>, ServerHandle)> {
        let local = self.listener.local_addr().clone();
        let acceptor = self.listener.activate()?;
        let shared = Shared::new(self.limits);
        let (keep_open, closed) = oneshot::channel();
        let (ending, ended) = oneshot::channel();
        let accept_loop = AcceptLoop::new(self.service, self.transport, shared.clone());
        let server = async move {
            accept_loop.run(acceptor, closed).await;
            // The handle may be gone.
            let _ = ending.send(());
        };
        let handle = ServerHandle {
            keep_open,
            ended,
            shared,
            local,
        };
        Ok((server, handle))
    }
}
