//! The counters of a server.

/// What a server has counted since it started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerCounts {
    /// Connections accepted.
    pub accepted: u64,
    /// Requests that reached the service.
    pub requests: u64,
    /// Connections closed to make room for newer ones.
    pub evicted: u64,
    /// Connections closed because the head of a request did not arrive in time.
    pub timed_out_header: u64,
    /// Connections closed because no further request came.
    pub timed_out_idle: u64,
    /// Connections closed because the client did not read the response.
    pub timed_out_write: u64,
    /// Connections closed at their maximum age.
    pub timed_out_age: u64,
    /// Failures to accept a connection, such as a lack of file descriptors.
    pub accept_failures: u64,
    /// Connections that were still open at the close deadline.
    pub cut_at_close: u64,
}
