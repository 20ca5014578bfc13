//! The limits of a server.

use std::io;
use std::time::Duration;

use socket2::SockRef;

/// The smallest header size that hyper can enforce.
const MIN_HEADER_SIZE: usize = 8 * 1024;

/// The limits of a server. The defaults suit probes.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_http::server::Limits;
///
/// let limits = Limits::default().connections(64).header_timeout(Duration::from_secs(2));
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Limits {
    pub(crate) header_timeout: Duration,
    pub(crate) header_size: usize,
    pub(crate) connections: usize,
    pub(crate) max_age: Duration,
    pub(crate) idle_timeout: Duration,
    pub(crate) write_timeout: Duration,
    pub(crate) send_buffer: usize,
    pub(crate) backlog: u16,
    pub(crate) close_timeout: Duration,
    pub(crate) close_deadline: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            header_timeout: Duration::from_secs(5),
            header_size: 16 * 1024,
            connections: 512,
            max_age: Duration::from_secs(5 * 60),
            idle_timeout: Duration::from_secs(60),
            write_timeout: Duration::from_secs(10),
            send_buffer: 128 * 1024,
            backlog: 1024,
            close_timeout: Duration::from_millis(500),
            close_deadline: Duration::from_secs(5),
        }
    }
}

impl Limits {
    /// How long the head of a request may take from its first byte, and a new connection to send that
    /// byte: 5 s.
    pub fn header_timeout(mut self, limit: Duration) -> Self {
        self.header_timeout = limit;
        self
    }

    /// The maximum size of the head of a request in bytes: 16 KiB, at least 8 KiB. A larger one
    /// gets 431.
    pub fn header_size(mut self, limit: usize) -> Self {
        self.header_size = limit.max(MIN_HEADER_SIZE);
        self
    }

    /// The maximum number of open connections: 512, at least 1.
    ///
    /// At this number, a new connection replaces the one that has been inactive for longest: since
    /// it connected, began a request, or read part of a response. More bytes of the same request do
    /// not count. A client that sends its request within 200 ms is replaced only if more than
    /// `limit` connections or requests arrive in these 200 ms.
    ///
    /// The default leaves half of the usual 1024 file descriptors to the application, and limits the
    /// memory for partial requests to 13 MiB.
    pub fn connections(mut self, limit: usize) -> Self {
        self.connections = limit.max(1);
        self
    }

    /// The maximum age of a connection: 5 min. After that its next response has
    /// `connection: close`. If it is still open a [`write_timeout`](Self::write_timeout) later, it
    /// is closed.
    pub fn max_age(mut self, limit: Duration) -> Self {
        self.max_age = limit;
        self
    }

    /// How long a connection may wait between requests: 60 s, longer than the interval of any common
    /// prober.
    pub fn idle_timeout(mut self, limit: Duration) -> Self {
        self.idle_timeout = limit;
        self
    }

    /// How long a client may read nothing of a response that waits for it: 10 s.
    pub fn write_timeout(mut self, limit: Duration) -> Self {
        self.write_timeout = limit;
        self
    }

    /// The send buffer of a connection in the kernel, in bytes: 128 KiB. It limits the memory that a slow
    /// client can use. 0 leaves the size to the system.
    pub fn send_buffer(mut self, bytes: usize) -> Self {
        self.send_buffer = bytes;
        self
    }

    /// The number of connections that the system queues before they are accepted: 1024.
    ///
    /// The system has a maximum of its own (`net.core.somaxconn` on Linux).
    pub fn backlog(mut self, connections: u16) -> Self {
        self.backlog = connections.max(1);
        self
    }

    /// How long a connection without a request stays open when the server closes: 500 ms.
    ///
    /// A request that is already on its way is answered instead of reset.
    pub fn close_timeout(mut self, limit: Duration) -> Self {
        self.close_timeout = limit;
        self
    }

    /// How long closing the server may take: 5 s. Then the remaining connections are closed.
    pub fn close_deadline(mut self, limit: Duration) -> Self {
        self.close_deadline = limit;
        self
    }

    /// How often the open connections are compared with the limits: a fifth of the shortest one, between
    /// 10 ms and 1 s. A connection is closed at most two intervals late.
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

    /// Sets the options that accepted sockets inherit from `listener`, which saves a system call for each.
    pub(super) fn apply_to(&self, listener: &SockRef<'_>) -> io::Result<()> {
        if self.send_buffer > 0 {
            listener.set_send_buffer_size(self.send_buffer)?;
        }
        Ok(())
    }
}
