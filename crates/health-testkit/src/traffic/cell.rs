//! The axes of the matrix.

use std::fmt;

use health_core::CheckStatus;

/// The size of a pool, unless the load says otherwise.
pub(super) const POOL_SIZE: u32 = 10;

/// One value of each axis. Its name is such as `postgres/sqlx/PgBouncer/Busy/TableLock`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cell {
    pub client: Profile,
    pub path: Path,
    pub load: Load,
    pub event: Event,
}

impl Cell {
    /// The size of the service's pool.
    pub fn pool_size(self) -> u32 {
        match self.load {
            Load::Quiet(size) => size,
            _ => POOL_SIZE,
        }
    }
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

    /// The first reply on each connection arrives 5 s late.
    SlowLogin,
    /// As `PgBouncer`, but five replicas share its 100 clients. At the end of the event, three more
    /// must be able to fill their pools.
    CrowdedPgBouncer,
    /// As `PgBouncer`, but the pools of seven replicas can take 70 of its 100 clients. At the end
    /// of the event, one more client must be able to log in.
    PackedPgBouncer,
    /// As `PgBouncer`, with HAProxy between the pooler and the server, as is usual with Patroni.
    PgBouncerAndHaproxy,
    /// As `PgBouncer`, with `target_session_attrs=read-write` in the address that the check uses.
    ReadWritePgBouncer,
    /// As `ReadWritePgBouncer`, with a check that is declared to be behind a pooler.
    DeclaredPgBouncer,
    /// As `PgBouncer`, with a check that expects a writable server and has two hosts.
    TwoHostPgBouncer,
}

impl Path {
    pub(super) const AXIS: [Self; 3] = [Self::Direct, Self::PgBouncer, Self::Slow];

    /// By how many seconds each reply is late.
    pub(super) fn delay(self) -> f64 {
        if self == Self::Slow { 1.2 } else { 0.0 }
    }

    /// By how many more seconds the first reply on a connection is late.
    pub(super) fn login_delay(self) -> f64 {
        if self == Self::SlowLogin { 5.0 } else { 0.0 }
    }

    pub(super) fn has_pooler(self) -> bool {
        !matches!(self, Self::Direct | Self::Slow | Self::SlowLogin)
    }

    pub(super) fn replicas(self) -> u32 {
        match self {
            Self::CrowdedPgBouncer => 5,
            Self::PackedPgBouncer => 7,
            _ if self.has_pooler() => 3,
            _ => 1,
        }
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
    /// The service sends no requests, so only the check uses its pool, which has this size.
    Quiet(u32),
}

impl Load {
    pub(super) const AXIS: [Self; 3] = [Self::Idle, Self::Busy, Self::Overloaded];

    pub(super) fn is_quiet(self) -> bool {
        matches!(self, Self::Quiet(_))
    }

    pub(super) fn exceeds_capacity(self) -> bool {
        matches!(self, Self::Overloaded | Self::Flooded)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    None,
    /// A migration locks the service's table for 45 s, or for 50 s behind a crowded pooler.
    TableLock,
    /// The server is suspended for 4 s.
    Freeze,
    /// The server rejects new logins for their password. Open connections keep working.
    ChangedPassword,
    /// The server refuses new logins for its limit of connections. Open connections keep working.
    ConnectionLimit,
    /// The service's large values fill a server that does not evict. It stays below its limit.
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
    /// The pool has opened all its connections. They fall silent while they are idle, and new
    /// logins work.
    SilentFailover,
    /// The network closes the open connections.
    Disconnect,
    /// The server is 97 % full, and another client keeps retrying a value of 8 MB.
    RetriedValue,
    /// Another client keeps a server that does not evict full of small values.
    SmallValues,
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
                | Self::Disconnect
        )
    }

    /// The status that the check must have at the end of the event, although some requests may
    /// still succeed.
    pub(super) fn final_status(self) -> Option<CheckStatus> {
        match self {
            Self::RetriedValue => Some(CheckStatus::Degraded),
            Self::SmallValues => Some(CheckStatus::Unhealthy),
            _ => None,
        }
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
