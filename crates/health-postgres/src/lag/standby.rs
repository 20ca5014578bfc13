//! The lag of a standby, read from the standby and optionally its primary.

mod backlog;
mod history;
mod state;

use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
#[cfg(feature = "tokio-postgres")]
use health_checks::InvalidSettings;
use health_core::integration::text::trim;
use health_core::integration::util::lock;
use health_lag::{
    Expected, FollowerReading, LagSource, Readings, Sample, SourceError, query_leader,
};
use tokio::time::sleep;

use self::backlog::InitialBacklog;
use self::history::{History, Servers};
use self::state::StandbyState;
use super::{boolean, duration, leader, position, query, text, unexpected_answer};
use crate::connection::{ConnectionSource, Target, TextRow};

/// Adds the identity of the database system to the position of a primary. The start time, in
/// microseconds, distinguishes the servers of one system.
const IDENTITY_SQL: &str = concat!(
    leader_sql!(),
    ", system_identifier, (extract(epoch FROM pg_catalog.pg_postmaster_start_time()) * 1000000)::int8"
);
const FROM_CONTROL_FILE: &str = "FROM pg_catalog.pg_control_system()";

/// Whether the server sends its log to any standby. A logical sender has a database, but not always
/// a slot. This needs no privileges.
const SENDS_LOG_SQL: &str = "EXISTS (SELECT FROM pg_catalog.pg_stat_replication \
    JOIN pg_catalog.pg_stat_activity a USING (pid) WHERE a.datid IS NULL)";

/// How far a primary has reserved its log, including the part that it has not flushed yet.
const RESERVED_SQL: &str =
    "CASE WHEN NOT pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_current_wal_insert_lsn() END";

const NOT_A_STANDBY: &str = "postgres is a primary where a standby is expected";

/// The time in which a working standby replays a commit.
const APPLY_TIME: Duration = Duration::from_millis(250);

/// A lag source for one standby. Use it to route reads, or to learn why a standby is behind.
///
/// If you also pass the [primary](Self::primary), the lag is proven. Otherwise it is a lower bound:
/// the age of the log that the standby has received but not applied, or the time that the log takes
/// to arrive. That time is calculated from the clocks of both servers, so it is only as accurate as
/// they are. A standby that has applied more than its upstream server has written is
/// [ahead](health_lag::Condition::FollowerAhead), with or without a primary.
///
/// A standby that has just connected may have another history than its upstream server. Its
/// position counts once it has replayed a record, or has been exactly at the end of the log. A
/// standby that was ahead of its [primary](Self::primary) is not proven again while both servers
/// keep running. Nor is a standby proven while no server streams from that primary.
///
/// If the standby is already behind when polling starts, the source knows only a range for its lag.
/// The age of the last replayed commit is the upper end, because the primary may have been idle
/// after that commit. Alerts use the lower end. While the warning or the critical limit lies within
/// the range, the lag counts as unknown: the check is degraded, and a critical check keeps a
/// starting node unready.
///
/// A standby is not healthy while replay is paused, while it is not connected (even if it restores
/// from an archive), or after a minute without a message from its primary. A remark says why replay
/// waits. Each reading has a `paused` detail.
///
/// If the server turns out to be a primary, the source reports an error, unless it is the same
/// server as the source's [`primary`](Self::primary). In that case it is not monitored until it is
/// a standby again. So you can create a source for every server, whatever its current role,
/// provided that the primary's address follows a failover, as a URL that lists all hosts does. The
/// check is degraded if none of those servers is a standby.
///
/// To route reads, use the address that the service reads from. It must name one server: behind a
/// load balancer the source and a read may reach different standbys.
///
/// The user needs `pg_monitor` on the standby. Without it, polls fail while the standby is
/// connected to its primary.
///
/// # Examples
///
/// ```
/// # #[cfg(feature = "tokio-postgres")] {
/// use health_postgres::{ConnectionSource, lag::PostgresStandby};
///
/// let standby = PostgresStandby::connect("db2", "postgres://watcher:secret@db2/postgres")?
///     .primary(ConnectionSource::connect("postgres://watcher:secret@db1/postgres")?);
/// # }
/// # Ok::<(), health_postgres::InvalidSettings>(())
/// ```
#[derive(Debug)]
pub struct PostgresStandby {
    name: String,
    source: ConnectionSource,
    primary: Option<ConnectionSource>,
    silence: Duration,
    /// `None` until the first sample.
    backlog: Mutex<Option<InitialBacklog>>,
    history: Mutex<History>,
}

impl PostgresStandby {
    /// Creates a source that queries the standby through a [pool or client](ConnectionSource).
    /// Prefer one that the service does not use for other work: a poll that times out while it
    /// waits behind other queries counts as an outage of the source.
    ///
    /// `name` is the follower's name in messages and metrics.
    pub fn new(name: impl Into<String>, source: impl Into<ConnectionSource>) -> Self {
        Self {
            name: trim(&name.into()).to_owned(),
            source: source.into(),
            primary: None,
            backlog: Mutex::default(),
            history: Mutex::default(),
            silence: Duration::from_secs(60),
        }
    }

    /// Creates a source with a [dedicated connection](ConnectionSource::connect) to the standby,
    /// which the first poll opens. `name` is as for [`new`](Self::new).
    ///
    /// # Errors
    ///
    /// Fails if the address, or a file that it names, cannot be used.
    #[cfg(feature = "tokio-postgres")]
    pub fn connect(name: impl Into<String>, address: &str) -> Result<Self, InvalidSettings> {
        Ok(Self::new(name, ConnectionSource::connect(address)?))
    }

    /// Sets the primary to compare the standby with, which turns a lower bound into a proven lag.
    /// In a cascade, pass the server that accepts the writes. While that server does not respond,
    /// the standby's lag is stale, and after 10 s by default the standby has no data.
    pub fn primary(mut self, primary: impl Into<ConnectionSource>) -> Self {
        self.primary = Some(primary.into());
        self
    }

    /// Sets how long the standby may receive no message before it counts as disconnected. The
    /// default is 60 s. It must be longer than half of `wal_receiver_timeout`.
    pub fn max_silence(mut self, limit: Duration) -> Self {
        self.silence = limit;
        self
    }

    async fn read(&self) -> Result<Readings, SourceError> {
        let sql = format!("{}; {IDENTITY_SQL} {FROM_CONTROL_FILE}", state::SQL);
        let rows = query(&self.source, &sql, Target::Standby).await?;
        let [replay, receiver, identity] = rows.as_slice() else {
            return Err(unexpected_answer());
        };

        if leader(identity).is_ok() {
            if self.is_own_primary(identity).await? {
                return Ok(Readings::inactive());
            }
            let error = SourceError::new(NOT_A_STANDBY);
            return Ok(Readings::new().follower(FollowerReading::new(&self.name, Err(error))));
        }

        let mut state = StandbyState::read(replay, receiver, self.silence)?;
        let primary = self.query_primary(identity).await?;
        if let Some(primary) = &primary {
            state.is_cut_off = !boolean(primary, 4)?;
            let (end, _) = leader(primary)?;
            let reserved = position(primary, 5)?.ok_or_else(unexpected_answer)?;
            state.ignore_padding(end, reserved);
        }
        let servers = Servers {
            standby: start_time(identity)?,
            primary: primary.as_ref().map(start_time).transpose()?,
        };
        let primary = primary.as_ref().map(leader).transpose()?;
        let sample = match state.sample(primary) {
            Ok(sample) => {
                let sample = lock(&self.history).qualify(servers, &state, sample);
                Ok(self.date_backlog(&state, sample).await)
            }
            Err(error) => Err(error),
        };

        let mut reading =
            FollowerReading::new(&self.name, sample).detail("paused", state.is_paused);
        reading.remark = state.cause().map(str::to_owned);
        let readings = Readings::new().follower(reading);
        Ok(match primary {
            Some((end, timeline)) => readings.leader(end, timeline),
            None => readings,
        })
    }

    /// Adds the bounds of the lag, while the standby lacks log from before the first poll.
    async fn date_backlog(&self, state: &StandbyState<'_>, sample: Sample) -> Sample {
        let by_standby = lock(&self.backlog)
            .get_or_insert_with(|| InitialBacklog::new(state, &sample))
            .observe(state, &sample);
        let Some(by_standby) = by_standby else {
            return sample;
        };

        let by_primary = self.query_replay_lag(sample.applied).await;
        let max_lag = state.max_lag();
        let min_lag = by_standby.max(by_primary.unwrap_or_default()).min(max_lag);
        sample.age_between(min_lag, max_lag)
    }

    /// The lag that the primary reports for the standbys at this position. It dates the backlog of
    /// a standby that stands still while the primary writes. It is hidden without `pg_monitor`.
    async fn query_replay_lag(&self, applied: u64) -> Option<Duration> {
        let sql = format!(
            "SELECT extract(epoch FROM min(replay_lag))::float8 \
             FROM pg_catalog.pg_stat_replication WHERE replay_lsn - '0/0' = {applied}"
        );
        let rows = query(self.primary.as_ref()?, &sql, Target::Primary);
        let rows = query_leader(&self.name, rows).await.ok()?;
        duration(rows.first()?, 0).ok()?
    }

    /// The primary's row of [`IDENTITY_SQL`], [`SENDS_LOG_SQL`] and [`RESERVED_SQL`], if there is a
    /// primary.
    async fn query_primary(&self, identity: &TextRow) -> Result<Option<TextRow>, SourceError> {
        let Some(primary) = &self.primary else {
            return Ok(None);
        };
        let sql = format!("{IDENTITY_SQL}, {SENDS_LOG_SQL}, {RESERVED_SQL} {FROM_CONTROL_FILE}");
        let row = query_leader(&self.name, async {
            let rows = query(primary, &sql, Target::Primary).await?;
            let row = rows.into_iter().next().ok_or_else(unexpected_answer)?;
            leader(&row).map(|_| row)
        })
        .await?;

        if text(&row, 2)? != text(identity, 2)? {
            return Err(
                SourceError::new("the standby is not a copy of this primary").permanent(true),
            );
        }
        Ok(Some(row))
    }

    /// Whether the address of the primary leads to the server with this identity.
    async fn is_own_primary(&self, identity: &TextRow) -> Result<bool, SourceError> {
        // An error fails the whole poll, so that a listed primary gets the tolerance of any failing
        // source.
        let primary = self.query_primary(identity).await;
        match primary.map_err(|error| SourceError::new(format!("{NOT_A_STANDBY}; {error}")))? {
            Some(primary) => Ok(start_time(&primary)? == start_time(identity)?),
            None => Ok(false),
        }
    }
}

/// The start time in a row of [`IDENTITY_SQL`].
fn start_time(identity: &TextRow) -> Result<String, SourceError> {
    Ok(text(identity, 3)?.ok_or_else(unexpected_answer)?.to_owned())
}

fn is_behind(reading: &FollowerReading) -> bool {
    matches!(&reading.sample, Ok(sample) if sample.behind() > 0)
}

#[async_trait]
impl LagSource for PostgresStandby {
    fn expected(&self) -> Expected {
        Expected::Named(self.name.clone())
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let is_first = lock(&self.backlog).is_none();
        let readings = self.read().await?;
        if is_first && readings.followers().iter().any(is_behind) {
            // By then the standby has usually caught up, or has replayed a commit that dates its
            // backlog.
            sleep(APPLY_TIME).await;
            return self.read().await;
        }
        Ok(readings)
    }
}
