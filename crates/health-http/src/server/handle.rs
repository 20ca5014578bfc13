//! The handle of a running server: closes it, and reads what it counts.

use std::sync::Arc;

use tokio::sync::oneshot;

use super::address::LocalAddr;
use super::connection::Shared;
use super::counts::ServerCounts;

/// A running server. Dropping the handle closes the server, as [`close`](Self::close) does, without
/// waiting for it.
#[derive(Debug)]
#[must_use = "dropping the handle closes the server; keep it, or call `detach`"]
pub struct ServerHandle {
    /// Dropping this closes the server. Sending on it detaches the server.
    keep_open: oneshot::Sender<()>,
    ended: oneshot::Receiver<()>,
    counts: CountsReader,
    local: LocalAddr,
    internal: Option<Box<Self>>,
}

impl ServerHandle {
    pub(crate) fn new(
        keep_open: oneshot::Sender<()>,
        ended: oneshot::Receiver<()>,
        shared: Arc<Shared>,
        local: LocalAddr,
    ) -> Self {
        Self {
            keep_open,
            ended,
            counts: CountsReader { shared },
            local,
            internal: None,
        }
    }

    /// Adds the server of the internal address, which closes with this one.
    pub(crate) fn with_internal(mut self, internal: Self) -> Self {
        self.internal = Some(Box::new(internal));
        self
    }

    /// The server of the internal address, if there is one.
    pub fn internal(&self) -> Option<&Self> {
        self.internal.as_deref()
    }

    /// The address that clients connect to.
    pub fn local_addr(&self) -> &LocalAddr {
        &self.local
    }

    /// What the server has counted so far. The internal address has its own counts.
    pub fn counts(&self) -> ServerCounts {
        self.counts.counts()
    }

    /// The number of open connections.
    pub fn connections(&self) -> usize {
        self.counts.connections()
    }

    /// A reader of [`counts`](Self::counts) that outlives this handle.
    pub fn counts_reader(&self) -> CountsReader {
        self.counts.clone()
    }

    /// Closes the server. Clients in the queue are served, requests in flight finish, and each response
    /// has `connection: close`. The address is free when this returns.
    ///
    /// It takes [`Limits::close_deadline`](super::Limits::close_deadline) at most. If the future is
    /// dropped, the server still closes.
    pub async fn close(self) {
        drop(self.keep_open);
        if let Some(internal) = self.internal {
            // Both close at the same time.
            drop(internal.keep_open);
            let _ = internal.ended.await;
        }
        // An error also means that the server has ended.
        let _ = self.ended.await;
    }

    /// Lets the server run for as long as its runtime, or its thread.
    pub fn detach(self) {
        // Fails only if the server has already ended.
        let _ = self.keep_open.send(());
        if let Some(internal) = self.internal {
            internal.detach();
        }
    }
}

/// Reads the counts of a server.
#[derive(Debug, Clone)]
pub struct CountsReader {
    shared: Arc<Shared>,
}

impl CountsReader {
    /// What the server has counted so far.
    pub fn counts(&self) -> ServerCounts {
        self.shared.counts()
    }

    /// The number of open connections.
    pub fn connections(&self) -> usize {
        self.shared.open_connections()
    }
}
