//! The limits of a server.

use std::time::Duration;

/// The maximum size of the head of a request, in bytes. A larger one gets 431.
pub(super) const MAX_HEAD: usize = 16 * 1024;

/// The kernel's send buffer of a connection, in bytes. It limits the memory that a slow client can
/// use. Accepted sockets inherit it from the listener.
pub(super) const SEND_BUFFER: usize = 128 * 1024;

/// The number of connections that the system queues before they are accepted.
pub(super) const BACKLOG: u16 = 1024;

/// The limits on connections. Users set the first two; only tests change the others.
#[derive(Debug, Clone)]
pub(crate) struct Limits {
    pub(super) connections: usize,
    pub(super) header_timeout: Duration,
    /// After this time the connection is closed. A request in progress has another
    /// `write_timeout`.
    pub(super) max_age: Duration,
    /// The time between requests: longer than the interval of any common prober.
    pub(super) idle_timeout: Duration,
    /// How long a client may read nothing of a response that waits for it.
    pub(super) write_timeout: Duration,
    /// How long a connection without a request stays open when the server closes, so that a request
    /// on its way is served instead of reset.
    pub(super) close_timeout: Duration,
    /// How long closing the server may take. Then the remaining connections are closed.
    pub(super) close_deadline: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 512,
            header_timeout: Duration::from_secs(5),
            max_age: Duration::from_mins(5),
            idle_timeout: Duration::from_secs(60),
            write_timeout: Duration::from_secs(10),
            close_timeout: Duration::from_millis(500),
            close_deadline: Duration::from_secs(5),
        }
    }
}

impl Limits {
    /// How often the open connections are compared with the limits: a fifth of the shortest one,
    /// between 10 ms and 1 s. A connection is closed at most two intervals late.
    pub(crate) fn sweep_interval(&self) -> Duration {
        let shortest = self
            .header_timeout
            .min(self.idle_timeout)
            .min(self.write_timeout)
            .min(self.max_age);
        (shortest / 5).clamp(Duration::from_millis(10), Duration::from_secs(1))
    }

    /// The sweep interval while the server closes.
    pub(crate) fn closing_sweep_interval(&self) -> Duration {
        self.sweep_interval()
            .min(self.close_timeout / 5)
            .max(Duration::from_millis(10))
    }
}
