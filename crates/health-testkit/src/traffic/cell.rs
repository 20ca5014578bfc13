//! The axes of the matrix.

use std::fmt;

/// One value of each axis. Its name is such as `postgres/sqlx/PgBouncer/Busy/TableLock`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cell {
    pub client: Profile,
    pub path: Path,
    pub load: Load,
    pub event: Event,
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            client,
            path,
            load,
            event,
        } = self;
        let server = format!("{:?}", client.server).to_lowercase();
        write!(f, "{server}/{}/{path:?}/{load:?}/{event:?}", client.name)
    }
}

/// What the matrix knows about a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Profile {
    pub server: ServerKind,
    pub name: &'static str,
    pub kind: ClientKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerKind {
    Postgres,
    Mysql,
    Redis,
    /// A Redis primary and its replica, which clients find through a sentinel.
    Sentinel,
    /// A Redis Cluster of three shards.
    Cluster,
}

impl ServerKind {
    /// Whether the servers tell clients their addresses, so that no link can stand between them.
    pub(super) fn announces_addresses(self) -> bool {
        matches!(self, Self::Sentinel | Self::Cluster)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKind {
    /// The check shares the service's pool.
    Pool,
    /// The check shares the service's multiplexed connection.
    Multiplexed,
    /// The service has a pool, and the check has a dedicated connection.
    Dedicated,
}

/// How the service reaches its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Path {
    Direct,
    /// Three replicas of the service share the 20 server connections that `PgBouncer` has by
    /// default. The events happen behind it.
    PgBouncer,
    /// Each reply arrives 1.2 s late.
    Slow,
}

impl Path {
    pub(super) const AXIS: [Self; 3] = [Self::Direct, Self::PgBouncer, Self::Slow];

    pub(super) fn delay(self) -> f64 {
        if self == Self::Slow { 1.2 } else { 0.0 }
    }

    pub(super) fn replicas(self) -> u32 {
        if self == Self::PgBouncer { 3 } else { 1 }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// One short request is sent at a time, so that the oracle has evidence.
    Idle,
    /// Requests hold half of the connections.
    Busy,
    /// Requests arrive at twice the capacity.
    Overloaded,
    /// Requests arrive at five times the capacity.
    Flooded,
    /// Four workers send requests back to back. A fifth starts with the event, so that the pool has
    /// room for more connections, but none to spare.
    Workers,
}

impl Load {
    pub(super) const AXIS: [Self; 3] = [Self::Idle, Self::Busy, Self::Overloaded];

    pub(super) fn exceeds_capacity(self) -> bool {
        matches!(self, Self::Overloaded | Self::Flooded)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    None,
    /// A migration locks the service's table for 45 s.
    TableLock,
    /// The server is suspended for 4 s.
    Freeze,
    /// The server rejects new logins for their password. Open connections keep working.
    ChangedPassword,
    /// The server refuses new logins for its limit of connections. Open connections keep working.
    ConnectionLimit,
    /// The service's writes fill a server that does not evict.
    FullMemory,
    /// The server is killed, and restarted later.
    Kill,
    /// The server falls silent, for open and new connections.
    BlackHole,
    /// The server dies. After 3 s its replica is promoted, and gets its address.
    Failover,

    /// As `FullMemory`, but the server may evict the few keys that expire.
    FullVolatileMemory,
    /// The server is 92 % full, and refuses an oversized value of another client twice.
    OversizedValue,
    /// As `ConnectionLimit`, but the server also closes the open connections.
    Lockout,
    /// The service takes all connections of its pool, and does not return them.
    Leak,
    /// The open connections fall silent while they are in use, and new logins work.
    Silence,
    /// As `Silence`, but requests give up after 10 s.
    SilenceWithTimeouts,
    /// A second node starts on the same client.
    NewNode,
}

impl Event {
    pub(super) const AXIS: [Self; 9] = [
        Self::None,
        Self::TableLock,
        Self::Freeze,
        Self::ChangedPassword,
        Self::ConnectionLimit,
        Self::FullMemory,
        Self::Kill,
        Self::BlackHole,
        Self::Failover,
    ];

    /// Whether the service has no working server during the event, so that a request which waits is
    /// as bad as one that fails.
    pub(super) fn is_outage(self) -> bool {
        matches!(
            self,
            Self::Kill
                | Self::BlackHole
                | Self::Failover
                | Self::Lockout
                | Self::Silence
                | Self::SilenceWithTimeouts
        )
    }

    /// Whether no request can succeed during the event. Some pools replace silent connections by
    /// themselves.
    pub(super) fn stops_requests(self) -> bool {
        matches!(
            self,
            Self::TableLock
                | Self::FullMemory
                | Self::FullVolatileMemory
                | Self::Kill
                | Self::BlackHole
                | Self::Lockout
                | Self::Leak
        )
    }
}
