//! The handle of a running server.

use std::sync::Arc;

use tokio::sync::oneshot;

use super::address::Address;
use super::connection::Shared;

/// A running server. Dropping the handle closes the server, as [`close`](Self::close) does, without
/// waiting for it.
#[derive(Debug)]
#[must_use = "dropping the handle closes the server; keep it, or call `detach`"]
pub struct ServerHandle {
    /// Dropping this closes the server. Sending on it detaches the server.
    pub(super) keep_open: oneshot::Sender<()>,
    pub(super) ended: oneshot::Receiver<()>,
    pub(super) shared: Arc<Shared>,
    pub(super) local: Address,
}

impl ServerHandle {
    /// The address that clients connect to.
    pub fn local_addr(&self) -> &Address {
        &self.local
    }

    /// Closes the server. Clients in the queue are served, requests in flight finish, and each response
    /// has `connection: close`. The address is free when this returns.
    ///
    /// It takes 5 s at most. If the future is
    /// dropped, the server still closes.
    pub async fn close(self) {
        drop(self.keep_open);
        // An error also means that the server has ended.
        let _ = self.ended.await;
    }

    /// Lets the server run for as long as its runtime, or its thread.
    pub fn detach(self) {
        // Fails only if the server has already ended.
        let _ = self.keep_open.send(());
    }
}
