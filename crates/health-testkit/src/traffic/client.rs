//! The traits by which the tests of a server crate add their clients and servers to the matrix.
#![allow(async_fn_in_trait, reason = "only the thread of a cell calls these")]

use std::time::Duration;

use health_core::Registration;

use super::cell::{Cell, ClientKind, Event, ServerKind};
use super::clock::Clock;
use crate::server::Server;

/// The servers of one cell.
pub trait Backend: Sized {
    const KIND: ServerKind;

    type Check: Into<Registration>;

    /// Starts the servers with the service's data, and whatever else the cell's event needs.
    async fn start(cell: Cell) -> Self;

    /// The port to which clients connect. A failover may change it.
    fn port(&self) -> u16;

    /// The processes that a freeze suspends, and that a kill ends.
    fn servers(&mut self) -> &mut [Server];

    /// Starts a pooler in front of `port`, if this kind of server has one.
    fn start_pooler(_port: u16) -> Option<Server> {
        None
    }

    /// Begins an event that depends on the kind of server. It ignores the others, which happen to
    /// the processes, the network or the service.
    async fn begin(&mut self, event: Event);

    /// Ends what [`begin`](Self::begin) has begun.
    async fn end(&mut self, event: Event);

    fn stop(self);

    fn set_progress_timeout(check: Self::Check, timeout: Duration) -> Self::Check;
}

/// The client of one replica of the service.
pub trait Client: Clone + Send + Sync + 'static {
    const NAME: &'static str;
    const KIND: ClientKind;

    type Backend: Backend;
    type Connection: Send + 'static;

    /// Creates a client with default options. A pool has the [size](Cell::pool_size) of the cell.
    async fn connect(setup: Setup) -> Self;

    /// Creates the check that the documents show for this client.
    fn check(&self) -> <Self::Backend as Backend>::Check;

    fn acquire(&self) -> impl Future<Output = Result<Self::Connection, Failure>> + Send;

    /// Writes to the server, and takes the time of `work` for it.
    fn write(
        &self,
        connection: &mut Self::Connection,
        work: Duration,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub port: u16,
    pub cell: Cell,
    pub clock: Clock,
}

/// Why a request has not succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The request has only waited, until the service or its client gave up.
    Timeout,
    /// The server has refused the request, or the connection has failed.
    Error,
}

/// A kind of server whose check can connect by itself.
pub trait DedicatedCheck: Backend {
    fn dedicated_check(setup: Setup) -> Self::Check;
}

/// A service that uses the pool `C`, and whose check has a dedicated connection.
#[derive(Clone)]
pub struct WithDedicatedCheck<C> {
    pool: C,
    setup: Setup,
}

impl<C: Client<Backend: DedicatedCheck>> Client for WithDedicatedCheck<C> {
    const NAME: &'static str = "dedicated";
    const KIND: ClientKind = ClientKind::Dedicated;

    type Backend = C::Backend;
    type Connection = C::Connection;

    async fn connect(setup: Setup) -> Self {
        Self {
            pool: C::connect(setup).await,
            setup,
        }
    }

    fn check(&self) -> <C::Backend as Backend>::Check {
        C::Backend::dedicated_check(self.setup)
    }

    async fn acquire(&self) -> Result<C::Connection, Failure> {
        self.pool.acquire().await
    }

    async fn write(&self, connection: &mut C::Connection, work: Duration) -> Result<(), Failure> {
        self.pool.write(connection, work).await
    }
}
