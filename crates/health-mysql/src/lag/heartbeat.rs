//! Measures the lag of a replica with a timestamp that is written to a table on its primary.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use health_checks::InvalidSettings;
use health_core::integration::text::trim;
use health_core::integration::util::{HumanDuration, lock};
use health_lag::{
    Expected, FollowerReading, LagSource, Readings, Sample, SourceError, query_leader,
};

use super::heartbeat_age::HeartbeatAge;
use super::heartbeat_table::{Heartbeat, HeartbeatTable, NOT_REPLICATED};
use super::link::{Link, cluster_view, has_replica};
use super::primary::Primary;
use super::reading::{add_doubt, reading};
use super::reset::{ResetWatch, SKIPPED, may_have_skipped};
use super::topology::Server;
use super::transactions::Gtids;
use crate::connection::ConnectionSource;
use crate::replication::Channel;

const OWN_WRITES: &str = "it may skip transactions, because it follows by current_pos, and is writable in \
    the GTID domain of its primary; give them distinct values of gtid_domain_id, or use slave_pos";

/// A lag source that measures one replica with a heartbeat: a timestamp that is written to a table
/// on the primary, and replicated with everything else.
///
/// Use it if the servers have no comparable GTIDs.
///
/// Positions are the microseconds of that time. The clock of the primary need not be right, as only
/// its progress matters.
///
/// The table is that of `pt-heartbeat` (run it with `--utc`): the time in `ts`, as text or as
/// `DATETIME(6)`, in the row with the primary's id in `server_id`. With
/// [`enable_writes`](Self::enable_writes) this source writes the time itself in each poll. A
/// poll fails if the heartbeat on the primary has not changed for 10 s.
///
/// A heartbeat from before the first poll may be old, so the replica counts as caught up only after
/// the source has seen the heartbeat change. The replica may lack every write after its last
/// heartbeat, so routing and the throttle use the age of that heartbeat as the lag. That age is at
/// least the time between two polls.
///
/// If the primary's binary log is reset, a replica that follows by GTID skips some transactions, but
/// applies the later heartbeats. A source that has seen the reset routes no read to that replica
/// [until it is rebuilt](super::MysqlReplica#after-a-reset).
///
/// Two writable MariaDB servers that follow each other by `current_pos` in one domain skip
/// transactions when they reconnect. The source routes no read to them either.
///
/// In a cascade, the primary is the server at the top. Without access to the primary, use
/// [`MysqlReplica::heartbeat`](super::MysqlReplica::heartbeat).
///
/// On both servers the user needs `SELECT` on the table, and `REPLICATION CLIENT` (on MariaDB
/// `SLAVE MONITOR`). A server waits at most 1 s for a lock on the table; the session keeps its
/// own settings. Each statement on the table is a separate transaction, even if `autocommit` is
/// off. If the service has left a transaction open on a connection of its pool, the statement goes
/// through a separate connection. For other clients, see [`ConnectionSource::new`].
///
/// # Examples
///
/// ```
/// # #[cfg(feature = "mysql_async")] {
/// use health_mysql::ConnectionSource;
/// use health_mysql::lag::MysqlHeartbeat;
///
/// let replica = ConnectionSource::connect("mysql://watcher:secret@db2")?;
/// let primary = ConnectionSource::connect("mysql://watcher:secret@db1")?;
/// let source = MysqlHeartbeat::new("db2", replica, primary, "ops.heartbeat")?.enable_writes();
/// # }
/// # Ok::<(), health_mysql::InvalidSettings>(())
/// ```
#[derive(Debug)]
pub struct MysqlHeartbeat {
    name: String,
    replica: ConnectionSource,
    primary: Primary,
    table: HeartbeatTable,
    writes: bool,
    is_multi_primary: bool,
    is_indirect: bool,
    silence: Duration,
    seen: Mutex<Option<Seen>>,
    age: Mutex<HeartbeatAge>,
    reset: Mutex<ResetWatch>,
}

/// The heartbeats that were seen on a primary without a gap.
#[derive(Clone, Copy, Debug)]
struct Seen {
    primary_id: u64,
    first: u64,
    last: u64,
    /// When `last` was first seen.
    since: Instant,
    /// The poll did not write its heartbeat, because the replica was not connected.
    is_withheld: bool,
}

impl MysqlHeartbeat {
    /// Creates a source that compares the heartbeats in `table` on both servers. `name` is the
    /// follower's name in messages and metrics.
    ///
    /// # Errors
    ///
    /// Fails unless `table` has the form `database.table`.
    pub fn new(
        name: impl Into<String>,
        replica: impl Into<ConnectionSource>,
        primary: impl Into<ConnectionSource>,
        table: &str,
    ) -> Result<Self, InvalidSettings> {
        Ok(Self {
            name: trim(&name.into()).to_owned(),
            replica: replica.into(),
            primary: Primary::new(primary.into()),
            table: HeartbeatTable::new(table)?,
            writes: false,
            silence: Duration::from_secs(10),
            is_multi_primary: false,
            is_indirect: false,
            seen: Mutex::default(),
            age: Mutex::default(),
            reset: Mutex::default(),
        })
    }

    /// Makes each poll write the heartbeat, and create the table if it is missing. Use it unless
    /// `pt-heartbeat` runs. The lag is then as precise as the polls are frequent. The user needs
    /// `CREATE`, `INSERT` and `UPDATE` on the primary.
    ///
    /// If a former primary got a heartbeat after a failover, it would diverge and could not follow
    /// the new primary. So the source writes only while the primary is writable, and the replica
    /// follows it in one of these ways:
    ///
    /// | the replica | further privilege |
    /// |---|---|
    /// | is connected to the primary | |
    /// | is connected to a replica of the primary | `REPLICATION SLAVE` on the primary; on MariaDB `REPLICATION MASTER ADMIN` |
    /// | is in the same Galera cluster | |
    /// | is in the same replication group | `SELECT` on `performance_schema.replication_group_members` |
    ///
    /// `REPLICATION MASTER ADMIN` also lets the user change the server's replication settings, and
    /// `REPLICATION SLAVE` lets it read the whole binary log.
    ///
    /// While the replica is not connected, its lag grows as if the heartbeats were written. Any
    /// other setup needs [`indirect_replication`](Self::indirect_replication).
    pub fn enable_writes(mut self) -> Self {
        self.writes = true;
        self
    }

    /// Declares that the primary's writes reach the replica by a path that the source cannot see.
    /// Use it with [`enable_writes`](Self::enable_writes) for a target that Debezium or DMS feeds,
    /// or for a cascade with several relays.
    ///
    /// The source then cannot notice a failover or a cutover, and may write to the former primary.
    /// Stop the source before such a change, or configure all servers to start with `read_only`.
    pub fn indirect_replication(mut self) -> Self {
        self.is_indirect = true;
        self
    }

    /// Sets how long the heartbeat may stay unchanged on the primary before polls fail. The default
    /// is 10 s. It must be longer than the interval at which the heartbeat is written.
    pub fn max_silence(mut self, limit: Duration) -> Self {
        self.silence = limit;
        self
    }

    /// Declares that the service writes to the primary although it follows a third server, as in a
    /// pair of primaries. Otherwise such a server is an error, as it may be the middle of a
    /// cascade.
    pub fn multi_primary(mut self) -> Self {
        self.is_multi_primary = true;
        self
    }

    /// Whether a write on the primary reaches the replica now. Fails if no path between them is
    /// known.
    async fn is_followed(&self, primary: &Server, link: Link) -> Result<bool, SourceError> {
        let source = &self.primary.source;
        let observed = match link {
            Link::Interrupted => return Ok(false),
            Link::Direct => return Ok(true),
            _ if self.is_indirect => return Ok(true),
            Link::Through(id) => {
                if query_leader(&self.name, has_replica(source, primary, id)).await? {
                    return Ok(true);
                }
                format!("the replica follows server {id}, which does not follow the primary")
            }
            Link::NoChannel => {
                let view = cluster_view(&self.replica).await?;
                if view.is_some() && view == query_leader(&self.name, cluster_view(source)).await? {
                    return Ok(true);
                }
                "mysql is not a replica".to_owned()
            }
        };
        Err(SourceError::new(format!(
            "{observed}; no heartbeat is written without indirect_replication"
        )))
    }

    /// Why the replica may lack writes from before its heartbeat.
    async fn doubt(
        &self,
        replica: &Server,
        channel: Option<&Channel>,
        primary: &Server,
    ) -> Result<Option<&'static str>, SourceError> {
        let by_gtid = channel.filter(|channel| channel.received_gtids.is_some());
        let Some(channel) = by_gtid.filter(|_| primary.has_binlog) else {
            return Ok(None);
        };
        if channel.uses_current_pos && replica.shares_domain_with(primary) {
            return Ok(Some(OWN_WRITES));
        }

        let Some(applied) = Gtids::query(&self.replica, replica).await? else {
            return Ok(None);
        };
        let written = Gtids::query(&self.primary.source, primary);
        let Some(written) = query_leader(&self.name, written).await? else {
            return Ok(None);
        };
        let skipped = may_have_skipped(&self.reset, &self.replica, channel, &applied, &written);
        Ok(skipped.await?.then_some(SKIPPED))
    }

    /// Returns the heartbeat that follows `last`, and writes it if the primary `is_followed`.
    async fn write_next(
        &self,
        primary: &Server,
        last: Option<u64>,
        is_followed: bool,
    ) -> Result<u64, SourceError> {
        let source = &self.primary.source;
        if is_followed && last.is_none() {
            self.table.create(source).await?;
        }
        let next = Heartbeat::next(source, last).await?;
        if is_followed {
            self.table.write(source, primary.id, &next).await?;
        }
        Ok(next.microseconds)
    }

    /// Reads the primary's heartbeat, and writes the next one. Also returns the newest heartbeat.
    async fn beat(
        &self,
        primary: &Server,
        previous: Option<Seen>,
        is_followed: bool,
    ) -> Result<(Seen, u64), SourceError> {
        let started = health_connection::now();
        let read = self.table.read(&self.primary.source, primary.id);
        let written = query_leader(&self.name, read).await?;
        lock(&self.age).observe(primary.id, written.unwrap_or(0), started);

        let newest = if !self.writes {
            written.ok_or_else(|| SourceError::new("the primary has no heartbeat"))?
        } else if primary.is_writable {
            let write = self.write_next(primary, written, is_followed);
            query_leader(&self.name, write).await?
        } else {
            return Err(SourceError::new(
                "the primary is read-only, and no heartbeat is written",
            ));
        };

        let previous = previous.filter(|seen| seen.primary_id == primary.id);
        // A withheld heartbeat counts as written, so that the replica does not seem to be current.
        let is_withheld = self.writes && !is_followed;
        let last = if is_withheld || previous.is_some_and(|seen| seen.is_withheld) {
            newest
        } else {
            written.unwrap_or(0)
        };

        let now = health_connection::now();
        let unchanged = previous.filter(|seen| seen.last == last);
        let seen = Seen {
            primary_id: primary.id,
            first: previous.map_or(last, |seen| seen.first),
            last,
            since: unchanged.map_or(now, |seen| seen.since),
            is_withheld,
        };
        *lock(&self.seen) = Some(seen);

        if now.saturating_duration_since(seen.since) > self.silence {
            return Err(SourceError::new(format!(
                "the heartbeat on the primary has not changed for more than {}",
                HumanDuration(self.silence)
            )));
        }
        Ok((seen, newest))
    }
}

impl Seen {
    fn sample(self, applied: Option<u64>, reports_distance: bool) -> Result<Sample, SourceError> {
        let applied = applied.ok_or_else(|| SourceError::new(NOT_REPLICATED))?;
        let distance = Duration::from_micros(self.last.saturating_sub(applied));
        let sample = Sample::new(self.last, applied)
            .waitable(false)
            .epoch(self.primary_id);
        if applied < self.first {
            Ok(sample.reported_lag(reports_distance.then_some(distance)))
        } else if self.last == self.first {
            Err(SourceError::new("the last heartbeat may be old"))
        } else {
            // The time between `first` and its successor may be a pause of the writer, not a lag.
            Ok(sample)
        }
    }
}

#[async_trait]
impl LagSource for MysqlHeartbeat {
    fn expected(&self) -> Expected {
        Expected::Named(self.name.clone())
    }

    /// Reads the replica, then the primary, and writes last. So the replica has the time between
    /// two polls to apply a heartbeat, and the position of the leader is that of the moment of the
    /// write.
    async fn poll(&self) -> Result<Readings, SourceError> {
        // A poll that fails or is cancelled leaves a gap in the heartbeats.
        let previous = lock(&self.seen).take();
        let replica = Server::query(&self.replica).await?;
        lock(&self.reset).observe_channels(&replica);
        let primary = query_leader(&self.name, self.primary.query()).await?;
        if replica.has_become(&primary) {
            return Ok(Readings::inactive());
        }

        replica.check_is_not(&primary)?;
        let follows_replica = primary
            .channels
            .iter()
            .any(|channel| channel.primary_id == replica.id);
        if follows_replica && replica.channels.is_empty() {
            // The roles have changed. A heartbeat would be a write to a replica.
            return Err(SourceError::new(
                "mysql is not a replica; its primary follows it",
            ));
        }
        if !self.is_multi_primary && primary.upstream(&replica).is_some() {
            return Err(SourceError::new("the primary is itself a replica").of_leader());
        }

        // In a cascade any channel may carry the heartbeat. A node of a cluster has no channel.
        let channel = replica
            .channels
            .iter()
            .min_by_key(|channel| (channel.primary_id != primary.id, channel.runs()));
        let applied = self.table.read(&self.replica, primary.id).await?;
        let doubt = self.doubt(&replica, channel, &primary).await?;

        let link = Link::new(channel, primary.id);
        let can_write = self.writes && primary.is_writable;
        let is_followed = can_write && self.is_followed(&primary, link).await?;
        let beat = self.beat(&primary, previous, is_followed).await;
        let (seen, newest) = beat.map_err(SourceError::of_leader)?;

        // After a restart of the service, the distance between two heartbeats may be its downtime.
        // So the replica gets one interval to apply, and the server's own value takes precedence.
        let reported = channel.and_then(|channel| channel.seconds_behind);
        let reported = reported.map(Duration::from_secs);
        let server_reports_lag = reported > Some(Duration::ZERO);
        let reports_distance = !self.writes || (previous.is_some() && !server_reports_lag);

        // The replica may lack every write after its heartbeat.
        let complete_until =
            applied.and_then(|heartbeat| lock(&self.age).complete_until(heartbeat));
        let age = complete_until
            .map(|instant| health_connection::now().saturating_duration_since(instant));
        let age = age.filter(|_| doubt.is_none());
        let sample = seen.sample(applied, reports_distance);
        let sample = sample.map(|sample| {
            sample
                .reported_lag(sample.reported_lag.max(reported))
                .possible_lag(age.unwrap_or(Duration::MAX))
                .unproven(doubt.is_some())
        });

        let mut reading = match channel {
            Some(channel) => reading(&self.name, sample, channel, None),
            None => FollowerReading::new(&self.name, sample),
        };
        add_doubt(&mut reading, doubt);
        Ok(Readings::new().follower(reading).leader(newest, primary.id))
    }
}
