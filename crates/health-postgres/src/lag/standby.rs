//! The lag of a standby, read from the standby and optionally its primary.

mod state;

use std::sync::OnceLock;
use std::time::Duration;

use async_trait::async_trait;
#[cfg(feature = "tokio-postgres")]
use health_checks::InvalidCheck;
use health_checks::server;
use health_lag::{Expected, FollowerReading, LagSource, Readings, SourceError};
use tokio::time::{sleep, timeout};

use self::state::StandbyState;
use super::{TIMEOUT, error_of, leader, position, query, text, unexpected_answer};
use crate::NAME;
use crate::connection::{ConnectionSource, Target, TextRow};

/// Adds the identity of the database system to the position of a primary.
const IDENTITY_SQL: &str = concat!(
    leader_sql!(),
    ", system_identifier FROM pg_catalog.pg_control_system()"
);

/// The time in which a working standby applies a write.
const APPLY_TIME: Duration = Duration::from_millis(250);
/// How long a poll waits for the former primary of a promoted standby.
const FORMER_PRIMARY_TIMEOUT: Duration = Duration::from_millis(500);

/// The lag of one standby, under a name of your choice.
///
/// With its [primary](Self::primary) the lag is proven. Without it the lag is a lower bound: the age of what the
/// standby has received and not applied, or the delay of the link. That delay compares the clocks of two servers.
/// For a standby that is behind when polling starts, the age of its last replayed commit counts. That age
/// includes the time for which the primary was idle after the commit.
///
/// A standby is not healthy while replay is paused, while it is not connected (also if it restores from an
/// archive), or after a minute without a message from its primary. A remark says why replay waits. A promoted
/// standby is no longer monitored, unless the given primary still runs as another primary. Detail: `paused`.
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
            let has_replayed = position(replay, 0)?.is_some();
            let promotion = self.verify_promotion(identity, timeline, has_replayed);
            return Ok(match promotion.await {
                Ok(()) => Readings::inactive(),
                Err(error) => {
                    Readings::new().follower(FollowerReading::new(&self.name, Err(error)))
                }
            });
        }
        let state = StandbyState::read(replay, receiver, self.silence)?;
        let primary = self.query_primary(identity).await?;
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

    /// The position and the timeline of the primary, if there is one.
    async fn query_primary(&self, identity: &TextRow) -> Result<Option<(u64, u64)>, SourceError> {
        let Some(primary) = &self.primary else {
            return Ok(None);
        };
        let name = format!("the primary of {}: {NAME}", self.name);
        let answer = primary.query(IDENTITY_SQL, Target::Primary, server::now() + TIMEOUT);
        let rows = answer.await.map_err(|error| error_of(&name, error))?.rows;
        let row = rows.first().ok_or_else(unexpected_answer)?;
        if text(row, 2)? != text(identity, 2)? {
            return Err(
                SourceError::new("the standby is not a copy of this primary").permanent(true),
            );
        }
        leader(row).map(Some)
    }

    /// Distinguishes a promotion from a wrong address and from a split brain.
    async fn verify_promotion(
        &self,
        identity: &TextRow,
        timeline: u64,
        has_replayed: bool,
    ) -> Result<(), SourceError> {
        let was_standby = has_replayed || self.first_position.get().is_some();
        if timeline == 1 || !was_standby {
            return Err(SourceError::new(
                "postgres is a primary where a standby is expected",
            ));
        }
        match timeout(FORMER_PRIMARY_TIMEOUT, self.query_primary(identity)).await {
            Ok(Ok(Some((_, other)))) if other != timeline => Err(SourceError::new(
                "the standby was promoted, but its primary still takes writes",
            )),
            _ => Ok(()),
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
