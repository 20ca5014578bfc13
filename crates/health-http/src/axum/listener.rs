//! Accepts axum's connections, and closes the port without losing those that have arrived.

use std::future::{pending, ready};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use ::axum::serve::Listener;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::connections::{BoxFuture, Connections, FusedSocket};

/// How many queued connections a stop accepts. Under a flood the queue never becomes empty.
const MAX_QUEUED: usize = 4096;

/// A listener that hands its sockets to [`Connections`], and closes the port before hyper stops.
pub(super) struct OwningListener<L: Listener> {
    /// `None` once the port is closed.
    listener: Option<L>,
    /// The connections that were in the kernel's queue at the stop.
    queued: Vec<(L::Io, L::Addr)>,
    stop: BoxFuture<()>,
    /// Dropping it begins hyper's graceful shutdown.
    serving: Option<oneshot::Sender<()>>,
    connections: Arc<Connections>,
}

impl<L: Listener> OwningListener<L> {
    /// Returns a listener that closes its port at `stop`, and the signal for hyper's graceful
    /// shutdown.
    pub(super) fn new(
        listener: L,
        connections: Arc<Connections>,
        stop: BoxFuture<()>,
    ) -> (Self, BoxFuture<()>) {
        let (serving, closed) = oneshot::channel();
        let listener = Self {
            listener: Some(listener),
            queued: Vec::new(),
            stop,
            serving: Some(serving),
            connections,
        };
        (listener, Box::pin(async { _ = closed.await }))
    }

    /// Returns the next connection, or `None` once the port is closed and its queue is handed out.
    async fn next(&mut self) -> Option<(L::Io, L::Addr)> {
        if let Some(listener) = &mut self.listener {
            tokio::select! {
                connection = listener.accept() => return Some(connection),
                () = &mut self.stop => {}
            }
            // Closing the port resets the connections in the kernel's queue.
            self.queued = accept_queued(listener).await;
            self.listener = None;
        }
        self.queued.pop()
    }
}

impl<L: Listener> Listener for OwningListener<L> {
    type Io = FusedSocket<L::Io>;
    type Addr = L::Addr;

    async fn accept(&mut self) -> (Self::Io, L::Addr) {
        if let Some((io, address)) = self.next().await {
            return (self.connections.adopt(io), address);
        }

        // hyper would take a connection for idle if it has not read its request yet.
        self.connections.wait_for_unread_requests().await;
        self.serving = None;
        pending().await
    }

    fn local_addr(&self) -> io::Result<L::Addr> {
        let listener = self.listener.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        listener.local_addr()
    }
}

/// Accepts the connections that need no wait.
async fn accept_queued<L: Listener>(listener: &mut L) -> Vec<(L::Io, L::Addr)> {
    // The timer lets tokio learn of them.
    sleep(Duration::ZERO).await;

    let mut queued = Vec::new();
    while queued.len() < MAX_QUEUED {
        // Unlike `now_or_never`, this yields when the task has used up its budget.
        tokio::select! {
            biased;
            connection = listener.accept() => queued.push(connection),
            () = ready(()) => break,
        }
    }
    queued
}
