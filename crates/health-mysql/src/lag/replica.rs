//! Measures the lag of a replica from its replication positions.

use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use health_checks::InvalidSettings;
use health_core::BoxError;
use health_core::integration::text::trim;
use health_core::integration::util::lock;
use health_lag::{
    Expected, Guarantee, LagSource, Readings, Sample, SourceError, Waitable, query_leader,
};

use super::heartbeat_table::HeartbeatTable;
use super::primary::Primary;
use super::reading::{add_doubt, reading};
use super::reported_lag::ReportedLag;
use super::reset::{ResetWatch, SKIPPED, may_have_skipped};
use super::snapshots::LeaderSnapshots;
use super::topology::Server;
use super::transactions::{Gtids, Transactions};
use crate::connection::ConnectionSource;
use crate::replication::Channel;

const SHARED_DOMAIN: &str = "it and its primary follow each other and are writable in one GTID domain; \
    give them distinct values of gtid_domain_id, or set read_only on the replica";
const DOUBTFUL: &str = "its GTIDs do not prove that it has the transactions of its primary";

/// A lag source for one replication channel of a replica. It compares global transaction ids
/// (GTIDs), so it writes nothing and needs no table.
///
/// Routing reads, throttling writes and [`wait_for`](health_lag::Follower::wait_for) need the
/// [primary](Self::primary). Without it the lag is only a lower bound, which is enough for alerts.
///
/// The follower's details are `receives`, `applies`, and `seconds_behind` as the server computes
/// it.
///
/// The user needs `REPLICATION CLIENT` on both servers. On MariaDB that is `SLAVE MONITOR`.
///
/// # Examples
///
/// ```
/// # #[cfg(feature = "mysql_async")]
/// # fn example(monitor: health_lag::LagMonitor) -> Result<(), Box<dyn std::error::Error>> {
/// use health_mysql::ConnectionSource;
/// use health_mysql::lag::MysqlReplica;
///
/// let db1 = ConnectionSource::connect("mysql://watcher:secret@db1")?;
/// let db2 = ConnectionSource::connect("mysql://watcher:secret@db2")?;
/// monitor.poll("db1", MysqlReplica::new("db2", db2).primary(db1)).start()?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct MysqlReplica {
    name: String,
    replica: ConnectionSource,
    primary: Option<Primary>,
    is_multi_primary: bool,
    channel: Option<String>,
    heartbeat: Option<Result<HeartbeatTable, InvalidSettings>>,
    snapshots: Mutex<LeaderSnapshots>,
    reset: Mutex<ResetWatch>,
    reported: Mutex<ReportedLag>,
    /// The reports of a primary that is itself a replica.
    reported_upstream: Mutex<ReportedLag>,
}

impl MysqlReplica {
    /// Creates a source that queries `replica`. `name` is the follower's name in messages and
    /// metrics. A position is a number of transactions.
    ///
    /// Prefer a separate connection or pool: a poll that times out behind the service's queries
    /// counts as an outage of the source.
    ///
    /// Without its [primary](Self::primary) the replica is compared with what it has received;
    /// MariaDB needs `MASTER_USE_GTID` for that. MySQL needs `gtid_mode=ON` on both servers.
    /// Transactions that only the replica has do not count.
    ///
    /// Without GTIDs the lag is a lower bound: the server's own `Seconds_Behind_Source`, or the age
    /// of a [heartbeat](Self::heartbeat).
    pub fn new(name: impl Into<String>, replica: impl Into<ConnectionSource>) -> Self {
        Self {
            name: trim(&name.into()).to_owned(),
            replica: replica.into(),
            primary: None,
            is_multi_primary: false,
            channel: None,
            heartbeat: None,
            snapshots: Mutex::default(),
            reset: Mutex::default(),
            reported: Mutex::default(),
            reported_upstream: Mutex::default(),
        }
    }

    /// Sets the primary to compare the replica with, which turns a lower bound into a proven lag.
    ///
    /// In a cascade, pass the server at the top. A server that follows a third one may be stale
    /// itself, so it gives only a lower bound.
    ///
    /// Equal GTIDs do not always mean equal transactions. In these cases no read is routed to the
    /// replica, and [`wait_for`](health_lag::Follower::wait_for) does not succeed:
    ///
    /// - The source has seen that the primary's binary log was reset, as by `RESET MASTER`. The
    ///   replica may then have skipped transactions; see below.
    /// - MariaDB's sequence numbers are out of order, because several servers write in one domain.
    /// - After a MariaDB failover, the new primary's log does not show what the replica lacks. That
    ///   ends when the replica has applied a transaction that the new primary wrote.
    ///
    /// # After a reset
    ///
    /// Rebuild the replica, run `RESET REPLICA ALL` on it, and point it at the primary after the
    /// next poll. The source cannot see the data, so any of these observations counts as a repair:
    ///
    /// - A poll finds the replica without its channel.
    /// - A MariaDB replica's count of transactions has started again while the server kept running.
    /// - The replica follows a new primary, and had not resumed replication from the old one.
    /// - A MariaDB replica has applied the whole new log.
    pub fn primary(mut self, source: impl Into<ConnectionSource>) -> Self {
        self.primary = Some(Primary::new(source.into()));
        self
    }

    /// Declares that the service writes to the primary although it follows a third server, as in a
    /// pair of primaries. The lag behind this primary then counts as proven.
    ///
    /// Two writable MariaDB servers that follow each other also need distinct values of
    /// `gtid_domain_id`. Otherwise the lag is only a lower bound, with or without this option.
    pub fn multi_primary(mut self) -> Self {
        self.is_multi_primary = true;
        self
    }

    /// Selects the replication channel, which MariaDB calls a connection. A replica with several
    /// channels needs one source for each.
    pub fn channel(mut self, name: impl Into<String>) -> Self {
        self.channel = Some(name.into());
        self
    }

    /// Also reads the age of the newest heartbeat on the replica, as a lower bound of the lag. Use
    /// it to notice a slow or silent link without access to the primary.
    ///
    /// `table` is that of `pt-heartbeat --utc`. The age includes the interval of the heartbeat and
    /// the difference between two clocks, and it also grows if the writer stops. Unless `table` has
    /// the form `database.table`, [`Poller::start`](health_lag::Poller::start) fails.
    pub fn heartbeat(mut self, table: &str) -> Self {
        self.heartbeat = Some(HeartbeatTable::new(table));
        self
    }

    async fn sample_alone(
        &self,
        replica: &Server,
        channel: &Channel,
    ) -> Result<Sample, SourceError> {
        let Some(gtids) = Gtids::query(&self.replica, replica).await? else {
            return Ok(sample_without_positions(channel));
        };
        let found = Transactions::find(replica, channel, &gtids, None)?;
        let Some(received) = &found.received else {
            return Ok(sample_without_positions(channel));
        };

        // With a single origin, the replica counts the same transactions as its primary. They prove
        // no write, because the status of a connected replica does not show a reset of its primary.
        let all = received.union(&found.applied);
        let counts_all = replica.channels.len() == 1 && all.origins() <= 1;
        let leader = if counts_all { &all } else { received };
        let mut snapshots = lock(&self.snapshots);
        Ok(snapshots
            .sample(leader, &found)
            .epoch(channel.primary_id)
            .guarantee(Guarantee::LowerBound(Waitable::Never)))
    }

    /// Also returns why the GTIDs give only a lower bound, if the servers have any.
    async fn sample_with_primary(
        &self,
        replica: &Server,
        channel: &Channel,
        primary: &Server,
        source: &ConnectionSource,
    ) -> Result<(Sample, Option<&'static str>), SourceError> {
        replica.check_is_not(primary)?;
        if !primary.has_binlog {
            let error = SourceError::new("the primary writes no binary log");
            return Err(error.of_leader().permanent(true));
        }
        if replica.shares_domain_with(primary) {
            check_follows(channel, primary)?;
            return Ok((sample_without_positions(channel), Some(SHARED_DOMAIN)));
        }

        let applied = Gtids::query(&self.replica, replica).await?;
        let written = query_leader(&self.name, Gtids::query(source, primary)).await?;
        let Some((applied, written)) = applied.zip(written) else {
            check_follows(channel, primary)?;
            return Ok((sample_without_positions(channel), None));
        };

        let may_have_skipped =
            may_have_skipped(&self.reset, &self.replica, channel, &applied, &written).await?;
        let mut found = Transactions::find(replica, channel, &applied, Some(&written))?;
        found.are_proven &= !may_have_skipped;
        // In a cascade the replica follows another server, but all transactions come from the top.
        if !found.are_from_primary {
            check_follows(channel, primary)?;
        }

        let sample = lock(&self.snapshots).sample(&written.written(), &found);
        let remark = if may_have_skipped {
            Some(SKIPPED)
        } else {
            sample.is_unproven().then_some(DOUBTFUL)
        };
        Ok((sample.epoch(primary.id), remark))
    }

    /// The lag that the servers report, as far as it is plausible.
    fn reported_lag(&self, channel: &Channel, upstream: Option<&Channel>) -> Option<Duration> {
        let now = health_connection::now();
        let own = lock(&self.reported).observe(channel, now);
        let mut reported_upstream = lock(&self.reported_upstream);
        own.max(upstream.and_then(|upstream| reported_upstream.observe(upstream, now)))
    }
}

#[async_trait]
impl LagSource for MysqlReplica {
    fn expected(&self) -> Expected {
        Expected::Named(self.name.clone())
    }

    fn validate(&self) -> Result<(), BoxError> {
        match &self.heartbeat {
            Some(Err(error)) => Err(error.to_string().into()),
            _ => Ok(()),
        }
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let heartbeat = self.heartbeat.as_ref().map(Result::as_ref).transpose();
        let heartbeat =
            heartbeat.map_err(|error| SourceError::new(error.to_string()).permanent(true))?;

        let mut readings = Readings::new();
        let replica = Server::query(&self.replica).await?;
        lock(&self.reset).observe_channels(&replica);
        if replica.is_primary()
            && let Some(connection) = &self.primary
            && let Ok(primary) = query_leader(&self.name, connection.query()).await
            && replica.has_become(&primary)
        {
            return Ok(Readings::inactive());
        }

        let channel = replica.channel(self.channel.as_deref())?;
        let mut remark = None;
        let (sample, upstream) = match &self.primary {
            Some(connection) => {
                let primary = query_leader(&self.name, connection.query()).await?;
                let (sample, doubt) = self
                    .sample_with_primary(&replica, channel, &primary, &connection.source)
                    .await?;
                remark = doubt;
                let upstream = primary
                    .upstream(&replica)
                    .filter(|_| !self.is_multi_primary);
                if upstream.is_none() && !sample.is_unproven() {
                    readings = readings.leader(sample.leader, sample.epoch);
                }
                (sample, upstream.cloned())
            }
            None => (self.sample_alone(&replica, channel).await?, None),
        };

        let mut reported = self.reported_lag(channel, upstream.as_ref());
        if !sample.is_unproven() && upstream.is_none() {
            // The value counts only for a lag from before the first poll, which has no history.
            reported = channel.seconds_behind.map(Duration::from_secs);
        }
        if let Some(table) = heartbeat {
            let others = replica.other_primaries(channel);
            reported = reported.max(Some(table.age(&self.replica, &others).await?));
        }
        let sample = sample.reported_lag(reported);

        let mut reading = reading(&self.name, Ok(sample), channel, upstream.as_ref());
        add_doubt(&mut reading, remark);
        Ok(readings.follower(reading))
    }
}

/// A sample whose lag is only what the server reports.
fn sample_without_positions(channel: &Channel) -> Sample {
    Sample::new(0, 0)
        .epoch(channel.primary_id)
        .guarantee(Guarantee::LowerBound(Waitable::Never))
}

fn check_follows(channel: &Channel, primary: &Server) -> Result<(), SourceError> {
    // The id is 0 until the first connection.
    if channel.primary_id == 0 || channel.primary_id == primary.id {
        return Ok(());
    }
    Err(SourceError::new(format!(
        "the replica follows server {}, but the configured primary is server {}",
        channel.primary_id, primary.id
    )))
}
