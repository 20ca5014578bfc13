//! Starts a runtime and a health server for a test.

use std::net::SocketAddr;

use health_core::Health;
use health_http::HealthServer;
use health_http::server::ServerHandle;
use tokio::runtime::Runtime;

use crate::client::get;

/// Where the server runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    Application,
    OwnThread,
}

impl Placement {
    pub(crate) fn own_thread() -> Self {
        Self::OwnThread
    }

    pub(crate) fn both() -> [Self; 2] {
        [Self::Application, Self::own_thread()]
    }
}

/// The runtime of an application with this many workers.
pub(crate) fn runtime(workers: usize) -> Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(workers)
        .enable_all()
        .build()
        .unwrap()
}

/// Starts `health` on `runtime`, and serves it.
pub(crate) fn serve(
    runtime: &Runtime,
    health: &Health,
    placement: Placement,
) -> (ServerHandle, SocketAddr) {
    let _context = runtime.enter();
    health.start().unwrap();
    serve_started(health, placement)
}

/// Serves within a runtime; `health` may be started already.
pub(crate) fn serve_started(health: &Health, placement: Placement) -> (ServerHandle, SocketAddr) {
    let mut server = HealthServer::builder(health);
    if let Placement::OwnThread = placement {
        server = server.own_thread();
    }
    let handle = server.bind("127.0.0.1:0").unwrap().serve().unwrap();
    let address = handle.local_addr().tcp().unwrap();
    (handle, address)
}

/// The sum of the series at `/metrics` that begin with `name`.
pub(crate) fn metric(address: SocketAddr, name: &str) -> u64 {
    let text = get(address, "/metrics").body;
    let lines = text.lines().filter(|line| line.starts_with(name));
    lines
        .map(|line| line.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap())
        .sum()
}

/// Whether no connection is open, apart from the one that asks.
pub(crate) fn is_idle(address: SocketAddr) -> bool {
    metric(address, "health_http_connections ") == 1
}
