//! Sources of replication lag for [`health-lag`](health_lag): the replicas of a primary, and a
//! replica by itself.
//!
//! ```
//! # fn watch() -> Result<(), Box<dyn std::error::Error>> {
//! use health_lag::LagMonitor;
//! use health_redis::lag::RedisPrimary;
//!
//! # let health = health_core::Health::new();
//! let monitor = LagMonitor::new(&health)?;
//! monitor.poll("cache", RedisPrimary::connect("redis://cache", 2)?).start()?;
//! # Ok(())
//! # }
//! ```
//!
//! | source | knows | does not know |
//! |---|---|---|
//! | [`RedisPrimary`] | every connected replica, by what it acknowledges each second | the position of a replica that is not connected |
//! | [`RedisReplica`] with its primary | one replica at this moment, connected or not | |
//! | [`RedisReplica`] alone | what the replica has received and not applied | the position of the primary, so the lag is a lower bound |
//!
//! Positions are offsets of the replication stream, in bytes. The epoch is the replication id.
//!
//! Give a [`RedisReplica`] an address of the primary that follows a failover. While that address
//! leads to the replica itself, the replica counts as promoted and is not monitored. The replica's
//! address may move too, so a dedicated connection to a promoted replica is replaced, at most once
//! a second. The check is degraded if the primary has no other monitored replica.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use health_checks::InvalidSettings;
use health_connection::{ErrorKind, ServerError, Stage, within};
use health_core::integration::text::trim;
use health_core::integration::util::lock;
use health_lag::{
    Expected, FollowerReading, LagSource, Position, Readings, Sample, SourceError, query_leader,
};
use redis::InfoDict;

use crate::NAME;
use crate::connection::ConnectionSource;
use crate::info::{LinkStatus, Replication, field, info};

/// The timeout of a query. A poller has its own timeout, which is usually shorter.
const TIMEOUT: Duration = Duration::from_secs(60);
/// A working replica acknowledges each second, and Redis rounds that time.
const ACKNOWLEDGEMENT_SECONDS: u64 = 2;
/// An idle primary writes a `PING` to the stream at this interval, by default.
const PING_SECONDS: u64 = 10;
/// The shortest time between two new connections to a promoted replica.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);
/// How many replicas of a primary are read at most.
const MAX_REPLICAS: usize = 10_000;

const REPLICA_NOT_PRIMARY: &str = "redis is a replica where a primary is expected";
const PRIMARY_NOT_REPLICA: &str = "redis is a primary where a replica is expected";
const NOT_LINKED: &str = "the replica has no link to its primary";
const SYNCHRONISING: &str = "the replica is being sent the whole data set";

/// A lag source for all connected replicas of a primary.
///
/// Use it to monitor replication through a connection to the primary alone. It reads
/// `INFO replication`.
///
/// What each replica has acknowledged is compared with `master_repl_offset`. The name of a replica
/// is its address and port. Its detail is `state`.
///
/// A replica acknowledges once a second, so the reported lag is up to a second old.
/// [`RedisReplica`] reads the current lag.
///
/// The primary lists only connected replicas, so you tell the source how many there should be. A
/// replica is counted once it has loaded the whole data set and has acknowledged a position. So
/// adding a replica raises no alert, but a required replica counts as missing while it loads a full
/// copy.
///
/// # Examples
///
/// ```
/// use health_redis::lag::RedisPrimary;
///
/// # fn example(monitor: health_lag::LagMonitor) -> Result<(), Box<dyn std::error::Error>> {
/// monitor.poll("cache", RedisPrimary::connect("redis://cache", 2)?).start()?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct RedisPrimary {
    source: ConnectionSource,
    replicas: usize,
}

impl RedisPrimary {
    /// Creates a source that queries the primary through a
    /// [connection, pool or client](ConnectionSource). Prefer a separate one: a poll that times out
    /// behind the service's commands counts as an outage of the source.
    ///
    /// `replicas` is the number of replicas that should be connected: see [`Expected::AtLeast`].
    pub fn new(source: impl Into<ConnectionSource>, replicas: usize) -> Self {
        Self {
            source: source.into(),
            replicas,
        }
    }

    /// Creates a source with a [dedicated connection](ConnectionSource::connect) to the primary,
    /// which the first poll opens. `replicas` is as for [`new`](Self::new).
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed. An unreachable server is not an error here.
    pub fn connect(url: &str, replicas: usize) -> Result<Self, InvalidSettings> {
        Ok(Self::new(ConnectionSource::connect(url)?, replicas))
    }
}

/// A lag source for one replica.
///
/// Use it to route reads, because it sees at once what the replica has applied
/// (`slave_repl_offset`).
///
/// If you set the [primary](Self::primary), the lag is known even while the replica has no link to
/// it. A replica without a link counts as stalled at once, even if it has applied every write.
///
/// Otherwise the source compares what the replica has applied with what it has received, which is
/// only a lower bound of the lag. The source then does not notice a slow link, and notices a silent
/// link only after `repl-timeout`.
///
/// # Examples
///
/// ```
/// use health_redis::ConnectionSource;
/// use health_redis::lag::RedisReplica;
///
/// let replica = RedisReplica::connect("cache2", "redis://:secret@cache2:6379")?
///     .primary(ConnectionSource::connect("redis://:secret@cache1:6379")?);
/// # Ok::<(), health_redis::InvalidSettings>(())
/// ```
#[derive(Debug)]
pub struct RedisReplica {
    name: String,
    replica: ConnectionSource,
    primary: Option<ConnectionSource>,
    /// When a connection to the promoted replica was last closed.
    closed_at: Mutex<Option<Instant>>,
}

impl RedisReplica {
    /// Creates a source that queries the replica through a
    /// [connection, pool or client](ConnectionSource). Prefer a separate one: a poll that times out
    /// behind the service's commands counts as an outage of the source.
    ///
    /// `name` is the follower's name in messages and metrics.
    pub fn new(name: impl Into<String>, replica: impl Into<ConnectionSource>) -> Self {
        Self {
            name: trim(&name.into()).to_owned(),
            replica: replica.into(),
            primary: None,
            closed_at: Mutex::default(),
        }
    }

    /// Creates a source with a [dedicated connection](ConnectionSource::connect) to the replica,
    /// which the first poll opens. `name` is as for [`new`](Self::new).
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed. An unreachable server is not an error here.
    pub fn connect(name: impl Into<String>, url: &str) -> Result<Self, InvalidSettings> {
        Ok(Self::new(name, ConnectionSource::connect(url)?))
    }

    /// Sets the primary to compare the replica with, which turns a lower bound into a proven lag.
    /// In a cascade, pass the server at the top.
    pub fn primary(mut self, primary: impl Into<ConnectionSource>) -> Self {
        self.primary = Some(primary.into());
        self
    }

    /// Whether the address of the primary leads to the replica. The replication id shows that,
    /// because each primary has its own.
    async fn is_promoted(&self, replica: &InfoDict) -> bool {
        let (Ok(own), Some(primary)) = (primary_position(replica), &self.primary) else {
            return false;
        };
        let primary = self.query_primary(primary).await;
        primary.is_ok_and(|primary| primary.replication_id == own.replication_id)
    }

    /// Closes the connection to a promoted replica, whose address may have moved. This state can
    /// last, and a source is polled many times a second while callers wait, so the rate is limited.
    fn close_promoted(&self) {
        let now = health_connection::now();
        let mut closed_at = lock(&self.closed_at);
        if closed_at.is_none_or(|last| now >= last + RECONNECT_INTERVAL) {
            *closed_at = Some(now);
            self.replica.close_dedicated();
        }
    }

    async fn query_primary(
        &self,
        primary: &ConnectionSource,
    ) -> Result<StreamPosition, SourceError> {
        let position = async {
            primary_position(&query(primary).await?).inspect_err(|_| primary.close_dedicated())
        };
        query_leader(&self.name, Box::pin(position)).await
    }
}

#[async_trait]
impl LagSource for RedisPrimary {
    fn expected(&self) -> Expected {
        Expected::AtLeast(self.replicas)
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        replicas(&query(&self.source).await?).inspect_err(|_| self.source.close_dedicated())
    }
}

#[async_trait]
impl LagSource for RedisReplica {
    fn expected(&self) -> Expected {
        Expected::Named(self.name.clone())
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let info = query(&self.replica).await?;
        if self.is_promoted(&info).await {
            self.close_promoted();
            return Ok(Readings::inactive());
        }

        let replica = ReplicaState::read(&info).inspect_err(|_| self.replica.close_dedicated())?;
        let primary = match &self.primary {
            Some(primary) => Some(self.query_primary(primary).await?),
            None => None,
        };

        let mut reading = FollowerReading::new(&self.name, replica.sample(primary));
        if let LinkStatus::Down(_) = replica.link {
            reading = reading.remark(NOT_LINKED);
        } else if replica.silent_seconds > PING_SECONDS {
            reading = reading.remark("the replica receives nothing from its primary");
        }

        let readings = Readings::new().follower(reading);
        Ok(match primary {
            Some(primary) => readings.leader(primary.offset, primary.replication_id),
            None => readings,
        })
    }
}

/// Returns a position that covers all writes on `primary` so far, for
/// [`Follower::wait_for`](health_lag::Follower::wait_for).
///
/// Call it after the write. It sends one `INFO`. [`RedisPrimary`] notices up to a second later than
/// [`RedisReplica`] that a replica has reached the position.
///
/// # Errors
///
/// Fails if the server is a replica, or if the query fails or takes more than a minute. The write
/// has happened all the same, so read from the primary instead of failing the request.
///
/// # Cancel safety
///
/// This function is cancel safe.
///
/// # Examples
///
/// ```
/// # async fn visit(mut primary: redis::aio::ConnectionManager, replica: health_lag::Follower) -> Result<(), Box<dyn std::error::Error>> {
/// use std::time::Duration;
/// use health_redis::lag::write_position;
///
/// redis::cmd("INCR").arg("visits").exec_async(&mut primary).await?;
/// let can_read_from_replica = match write_position(primary.clone()).await {
///     Ok(position) => replica.wait_for(position, Duration::from_secs(2)).await.is_ok(),
///     Err(_) => false,
/// };
/// # Ok(()) }
/// ```
pub async fn write_position(primary: impl Into<ConnectionSource>) -> Result<Position, SourceError> {
    let position = primary_position(&query(&primary.into()).await?)?;
    Ok(Position::new(position.offset, position.replication_id))
}

async fn query(source: &ConnectionSource) -> Result<InfoDict, SourceError> {
    let info = info(source, "replication");
    let info = within(health_connection::now() + TIMEOUT, Stage::Query, info).await;
    info.map_err(source_error)?.map_err(source_error)
}

/// How much of a replication stream a server has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct StreamPosition {
    offset: u64,
    /// The first 64 bits of the replication id.
    replication_id: u64,
}

impl StreamPosition {
    fn read(info: &InfoDict, offset: &str) -> Result<Self, SourceError> {
        let id: String = field(info, "master_replid").map_err(source_error)?;
        let replication_id = id.get(..16).map(|digits| u64::from_str_radix(digits, 16));
        Ok(Self {
            offset: field(info, offset).map_err(source_error)?,
            replication_id: replication_id
                .and_then(Result::ok)
                .ok_or_else(unexpected_answer)?,
        })
    }
}

fn primary_position(info: &InfoDict) -> Result<StreamPosition, SourceError> {
    match Replication::read(info).map_err(source_error)? {
        Replication::Primary { .. } => StreamPosition::read(info, "master_repl_offset"),
        Replication::Replica(_) => Err(SourceError::new(REPLICA_NOT_PRIMARY)),
    }
}

/// The replicas in the answer of a primary.
fn replicas(info: &InfoDict) -> Result<Readings, SourceError> {
    let primary = primary_position(info)?;
    let lines = (0..MAX_REPLICAS).map_while(|number| info.get::<String>(&format!("slave{number}")));
    let mut readings = Readings::new().leader(primary.offset, primary.replication_id);
    for line in lines {
        let reading = connected_replica(&line, primary).ok_or_else(unexpected_answer)?;
        // A replica is online while it still loads a full copy, but has acknowledged nothing then.
        let is_loading = primary.offset > 0
            && reading
                .sample
                .as_ref()
                .is_ok_and(|sample| sample.applied == 0);
        if line.contains("state=online") && !is_loading {
            readings = readings.follower(reading);
        }
    }
    Ok(readings)
}

/// Reads `ip=10.0.0.7,port=6379,state=online,offset=14,lag=0`. `lag` is not the replication lag: it
/// is the time since the last message of the replica.
fn connected_replica(line: &str, primary: StreamPosition) -> Option<FollowerReading> {
    let fields: HashMap<&str, &str> = line
        .split(',')
        .filter_map(|field| field.split_once('='))
        .collect();
    let ip = fields.get("ip")?;
    let port = fields.get("port")?;
    let state = *fields.get("state")?;
    let acknowledged: u64 = fields.get("offset")?.parse().ok()?;
    let silent: u64 = fields.get("lag")?.parse().ok()?;

    let overdue = Duration::from_secs(silent.saturating_sub(ACKNOWLEDGEMENT_SECONDS));
    let sample = Sample::new(primary.offset, acknowledged)
        .epoch(primary.replication_id)
        .reported_lag(overdue);

    let name = if ip.contains(':') {
        format!("[{ip}]:{port}")
    } else {
        format!("{ip}:{port}")
    };
    let reading = FollowerReading::new(name, Ok(sample)).detail("state", state);
    if overdue.is_zero() {
        return Some(reading);
    }
    Some(reading.remark("the replica has stopped acknowledging"))
}

/// What a replica reports about itself.
#[derive(Clone, Copy, Debug)]
struct ReplicaState {
    link: LinkStatus,
    applied: StreamPosition,
    /// What it has received; Redis reports it since version 7.
    received: Option<u64>,
    /// How long it has received nothing.
    silent_seconds: u64,
}

impl ReplicaState {
    fn read(info: &InfoDict) -> Result<Self, SourceError> {
        match Replication::read(info).map_err(source_error)? {
            Replication::Primary { .. } => Err(SourceError::new(PRIMARY_NOT_REPLICA)),
            Replication::Replica(link) => Ok(Self {
                link,
                applied: StreamPosition::read(info, "slave_repl_offset")?,
                received: info.get("slave_read_repl_offset"),
                silent_seconds: match link {
                    LinkStatus::Down(seconds) => seconds.unwrap_or(0),
                    _ => info.get("master_last_io_seconds_ago").unwrap_or(0),
                },
            }),
        }
    }

    fn sample(self, primary: Option<StreamPosition>) -> Result<Sample, SourceError> {
        if self.link == LinkStatus::Synchronising {
            return Err(SourceError::new(SYNCHRONISING));
        }
        if primary.is_some_and(|primary| primary.replication_id != self.applied.replication_id) {
            return Err(SourceError::new(
                "the replica does not follow this primary: their replication ids differ",
            ));
        }

        let is_behind = primary.is_some_and(|primary| self.applied.offset < primary.offset);
        // A silent link implies a lag only if the primary has written something.
        let overdue = Duration::from_secs(self.silent_seconds.saturating_sub(PING_SECONDS));
        let received = self.received.unwrap_or(self.applied.offset);
        let leader = primary.map_or(received, |primary| primary.offset);
        Ok(Sample::new(leader, self.applied.offset)
            .received(self.received)
            .epoch(self.applied.replication_id)
            .unproven(primary.is_none())
            .stopped(self.link != LinkStatus::Up)
            .reported_lag(is_behind.then_some(overdue)))
    }
}

health_lag::define_source_error!(ServerError, NAME);

fn unexpected_answer() -> SourceError {
    source_error(ServerError::new(ErrorKind::UnexpectedAnswer))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "master_replid:00000000000000078192a3b4c5d6e7f801234567";

    fn info(lines: &str) -> InfoDict {
        InfoDict::new(&format!("# Replication\r\n{lines}\r\n{ID}\r\n"))
    }

    /// `applied/leader of epoch`, or the start of the error.
    fn brief(sample: &Result<Sample, SourceError>) -> String {
        match sample {
            Ok(sample) => format!("{}/{} of {}", sample.applied, sample.leader, sample.epoch),
            Err(error) => error.message().chars().take(40).collect(),
        }
    }

    #[test]
    fn replicas_in_the_answer_of_a_primary() {
        let primary = "role:master\r\nconnected_slaves:1\r\nmaster_repl_offset:100\r\n";
        for (line, name, expected) in [
            (
                "ip=10.0.0.7,port=1,state=online,offset=90,lag=7",
                "10.0.0.7:1",
                "90/100 of 7",
            ),
            (
                "ip=::1,port=2,state=online,offset=100,lag=0",
                "[::1]:2",
                "100/100 of 7",
            ),
        ] {
            let readings = replicas(&info(&format!("{primary}slave0:{line}"))).unwrap();
            let [replica] = readings.followers() else {
                panic!("{readings:?}")
            };
            assert_eq!(
                (replica.follower.as_str(), brief(&replica.sample).as_str()),
                (name, expected)
            );
        }

        for (state, primary_offset, listed) in
            [("wait_bgsave", 0, 0), ("online", 100, 0), ("online", 0, 1)]
        {
            let lines = format!(
                "role:master\r\nconnected_slaves:1\r\nmaster_repl_offset:{primary_offset}\r\n\
                 slave0:ip=::1,port=2,state={state},offset=0,lag=0,type=rdb-channel"
            );
            let readings = replicas(&info(&lines)).unwrap();
            assert_eq!(readings.followers().len(), listed, "{lines}");
        }

        for (lines, words) in [
            (
                format!("{primary}slave0:ip=a,port=1"),
                "sent an unexpected response",
            ),
            (
                "role:master\r\nconnected_slaves:0\r\nmaster_repl_offset:-1".to_owned(),
                "sent an unexpected response",
            ),
            (
                "role:slave\r\nmaster_link_status:up".to_owned(),
                "is a replica where a primary",
            ),
        ] {
            let error = replicas(&info(&lines)).unwrap_err();
            assert!(error.message().contains(words), "{lines}: {error}");
        }
    }

    #[test]
    fn a_replica_without_and_with_its_primary() {
        const SENT: &str = "the replica is being sent the whole data";
        const OTHER: &str = "the replica does not follow this primary";
        let up = "master_link_status:up";
        let down = "master_link_status:down";
        let synchronising = "master_link_status:down\r\nmaster_sync_in_progress:1";

        for (link, applied, alone, (offset, replication_id), with_primary) in [
            (up, 90, "90/95 of 7", (100, 7), "90/100 of 7"),
            (up, 95, "95/95 of 7", (95, 7), "95/95 of 7"),
            (up, 90, "90/95 of 7", (90, 8), OTHER),
            (down, 90, "90/95 of 7", (100, 7), "90/100 of 7"),
            (down, 95, "95/95 of 7", (95, 7), "95/95 of 7"),
            (down, 90, "90/95 of 7", (9, 8), OTHER),
            (synchronising, 90, SENT, (100, 7), SENT),
        ] {
            let replica = info(&format!(
                "role:slave\r\n{link}\r\nslave_read_repl_offset:95\r\nslave_repl_offset:{applied}"
            ));
            let replica = ReplicaState::read(&replica).unwrap();
            assert_eq!(brief(&replica.sample(None)), alone);
            if let Ok(sample) = replica.sample(None) {
                assert_eq!((sample.is_unproven(), sample.stopped), (true, link != up));
            }

            let primary = StreamPosition {
                offset,
                replication_id,
            };
            assert_eq!(brief(&replica.sample(Some(primary))), with_primary);
        }

        let primary = info("role:master\r\nconnected_slaves:0\r\nmaster_repl_offset:1");
        let error = ReplicaState::read(&primary).unwrap_err();
        assert!(error.message().contains("is a primary where"), "{error}");
    }
}
