//! The lag of a standby, read from the standby and optionally its primary.

mod state;

use std::sync::OnceLock;
use std::time::Duration;

use async_trait::async_trait;
#[cfg(feature = "tokio-postgres")]
use health_checks::InvalidCheck;
use health_checks::server;
use health_lag::{Expected, FollowerReading, LagSource, Readings, SourceError};
use tokio::time::sleep;

use self::state::StandbyState;
use super::{TIMEOUT, error_of, leader, query, text, unexpected_answer};
use crate::NAME;
use crate::connection::{ConnectionSource, Target, TextRow};

/// Adds the identity of the database system to the position of a primary. The start time, in microseconds,
/// distinguishes the servers of one system.
const IDENTITY_SQL: &str = concat!(
    leader_sql!(),
    ", system_identifier, (extract(epoch FROM pg_catalog.pg_postmaster_start_time()) * 1000000)::int8 \
     FROM pg_catalog.pg_control_system()"
);

/// The time in which a working standby applies a write.
const APPLY_TIME: Duration = Duration::from_millis(250);

/// The lag of one standby, under a name of your choice.
///
/// With its [primary](Self::primary) the lag is proven. Without it the lag is a lower bound: the age of what the
/// standby has received and not applied, or the delay of the link. That delay compares the clocks of two servers.
/// For a standby that is behind when polling starts, the age of its last replayed commit counts. That age
/// includes the time for which the primary was idle after the commit.
///
/// A standby is not healthy while replay is paused, while it is not connected (also if it restores from an
/// archive), or after a minute without a message from its primary. A remark says why replay waits. Detail:
/// `paused`.
///
/// A standby counts as promoted, and is no longer monitored, only while the source's primary is that very server. So
/// give the primary an address that follows a failover, such as a list of all hosts.
///
/// To route reads, use the address that the service reads from. It must name one server: behind a load balancer the
/// source and a read may reach different standbys.
///
/// The user needs `pg_monitor` on the standby. Without it there is no data.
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
/// # Ok::<(), health_postgres::InvalidCheck>(())
/// ```
#[derive(Debug)]
pub struct PostgresStandby {
    name: String,
    source: ConnectionSource,
    primary: Option<ConnectionSource>,
    silence: Duration,
    /// The position of the leader in the first sample. From there on the monitor knows the age of the log.
    first_position: OnceLock<u64>,
}

impl PostgresStandby {
    /// Queries through a pool or client of the service: see [`ConnectionSource`].
    pub fn new(name: impl Into<String>, source: impl Into<ConnectionSource>) -> Self {
        Self {
            name: name.into(),
            source: source.into(),
            primary: None,
            first_position: OnceLock::new(),
            silence: Duration::from_secs(60),
        }
    }

    /// Queries through a dedicated connection: see [`ConnectionSource::connect`].
    ///
    /// # Errors
    ///
    /// Fails if the address, or a file that it names, cannot be used.
    #[cfg(feature = "tokio-postgres")]
    pub fn connect(name: impl Into<String>, address: &str) -> Result<Self, InvalidCheck> {
        Ok(Self::new(name, ConnectionSource::connect(address)?))
    }

    /// Compares the standby with the server that takes the writes, also in a cascade. While that server does not
    /// respond, the standby has no data.
    pub fn primary(mut self, primary: impl Into<ConnectionSource>) -> Self {
        self.primary = Some(primary.into());
        self
    }

    /// How long the primary may send no message; 60 s by default. It must be longer than half the
    /// `wal_receiver_timeout`.
    pub fn silence(mut self, limit: Duration) -> Self {
        self.silence = limit;
        self
    }

    async fn read(&self) -> Result<Readings, SourceError> {
        let sql = format!("{}; {IDENTITY_SQL}", state::SQL);
        let rows = query(&self.source, &sql, Target::Standby).await?;
        let [replay, receiver, identity] = rows.as_slice() else {
            return Err(unexpected_answer());
        };
        if let Ok((_, timeline)) = leader(identity) {
            if timeline > 1 && self.is_own_primary(identity).await? {
                return Ok(Readings::inactive());
            }
            let error = SourceError::new("postgres is a primary where a standby is expected");
            return Ok(Readings::new().follower(FollowerReading::new(&self.name, Err(error))));
        }
        let state = StandbyState::read(replay, receiver, self.silence)?;
        let primary = self.query_primary(identity).await?;
        let primary = primary.as_ref().map(leader).transpose()?;
        let sample = state.sample(primary).map(|sample| {
            let end = sample.applied + sample.behind();
            let first_position = *self.first_position.get_or_init(|| end);
            let replay_age = state
                .replay_age
                .filter(|_| sample.applied < first_position.min(end));
            sample.reported_lag(sample.reported_lag.max(replay_age))
        });
        let mut reading =
            FollowerReading::new(&self.name, sample).detail("paused", state.is_paused);
        reading.remark = state.cause().map(str::to_owned);
        let readings = Readings::new().follower(reading);
        Ok(match primary {
            Some((end, timeline)) => readings.leader(end, timeline),
            None => readings,
        })
    }

    /// The primary's row of [`IDENTITY_SQL`], if there is a primary.
    async fn query_primary(&self, identity: &TextRow) -> Result<Option<TextRow>, SourceError> {
        let Some(primary) = &self.primary else {
            return Ok(None);
        };
        let name = format!("the primary of {}: {NAME}", self.name);
        let answer = primary.query(IDENTITY_SQL, Target::Primary, server::now() + TIMEOUT);
        let rows = answer.await.map_err(|error| error_of(&name, error))?.rows;
        let row = rows.into_iter().next().ok_or_else(unexpected_answer)?;
        if text(&row, 2)? != text(identity, 2)? {
            return Err(
                SourceError::new("the standby is not a copy of this primary").permanent(true),
            );
        }
        Ok(Some(row))
    }

    /// Whether the address of the primary leads to the server with this identity.
    async fn is_own_primary(&self, identity: &TextRow) -> Result<bool, SourceError> {
        match self.query_primary(identity).await {
            Ok(Some(primary)) => Ok(text(&primary, 3)? == text(identity, 3)?),
            _ => Ok(false),
        }
    }
}

#[async_trait]
impl LagSource for PostgresStandby {
    fn expected(&self) -> Expected {
        Expected::Named(self.name.clone())
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let is_first = self.first_position.get().is_none();
        let readings = self.read().await?;
        let is_behind = |it: &FollowerReading| it.sample.as_ref().is_ok_and(|it| it.behind() > 0);
        if is_first && readings.followers().iter().any(is_behind) {
            // At the first write after an idle time the last commit is old, although the standby keeps up.
            sleep(APPLY_TIME).await;
            return self.read().await;
        }
        Ok(readings)
    }
}
