//! Measures the lag of a replica with a timestamp that is written to a table on its primary.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use health_checks::InvalidCheck;
use health_checks::server::{self, ErrorKind};
use health_lag::{FollowerReading, LagSource, Readings, Sample, SourceError};

use super::{deadline, query, source_error, unexpected_answer, value};
use crate::NAME;
use crate::connection::{ConnectionSource, NO_TABLE, is_off};

/// The format of `pt-heartbeat`. Its texts sort by time.
const FORMAT: &str = "'%Y-%m-%dT%H:%i:%s.%f'";

/// The lag of one replica, under a name of your choice, measured with a heartbeat: a timestamp that
/// is written to a table on its primary, and replicated with everything else.
///
/// Positions are the microseconds of that time. The clock of the primary need not be right, as only its
/// progress matters.
///
/// The table is that of `pt-heartbeat` (run it with `--utc`): the time in `ts`, as text or as
/// `DATETIME(6)`, in the row with the primary's id in `server_id`. With [`write`](Self::write) this
/// source writes the time itself in each poll. A heartbeat that stands still for 10 s is an error.
///
/// The user needs `SELECT` on the table on both servers. A server waits at most 1 s for a lock on the
/// table; no setting outlasts the query.
///
/// ```
/// # #[cfg(feature = "mysql_async")] {
/// use health_mysql::ConnectionSource;
/// use health_mysql::lag::MysqlHeartbeat;
///
/// let replica = ConnectionSource::connect("mysql://watcher:secret@db2")?;
/// let primary = ConnectionSource::connect("mysql://watcher:secret@db1")?;
/// let source = MysqlHeartbeat::new("db2", replica, primary, "ops.heartbeat")?.write();
/// # }
/// # Ok::<(), health_mysql::InvalidCheck>(())
/// ```
#[derive(Debug)]
pub struct MysqlHeartbeat {
    name: String,
    replica: ConnectionSource,
    primary: ConnectionSource,
    /// Database and table, quoted.
    table: String,
    writes: bool,
    silence: Duration,
    /// The last heartbeat of the primary, and when it was first seen.
    last: Mutex<Option<(u64, Instant)>>,
}

impl MysqlHeartbeat {
    /// `table` is `database.table`.
    pub fn new(
        name: impl Into<String>,
        replica: impl Into<ConnectionSource>,
        primary: impl Into<ConnectionSource>,
        table: &str,
    ) -> Result<Self, InvalidCheck> {
        let table = quoted(table).ok_or_else(|| {
            InvalidCheck::new(
                NAME,
                "cannot use the name of the heartbeat table; give database.table",
            )
        })?;
        Ok(Self {
            name: name.into(),
            replica: replica.into(),
            primary: primary.into(),
            table,
            writes: false,
            silence: Duration::from_secs(10),
            last: Mutex::default(),
        })
    }

    /// Writes the heartbeat in each poll, and creates the table if it does not exist. The lag is then as
    /// precise as the polls are frequent. The user needs `CREATE`, `INSERT` and `UPDATE` on the primary.
    ///
    /// Nothing is written to a primary that is read-only, as it may have failed over. So configure all
    /// servers to start with `read_only`. Otherwise an old primary that comes back gets a write that its
    /// successor lacks.
    pub fn write(mut self) -> Self {
        self.writes = true;
        self
    }

    /// How long the heartbeat may stand still on the primary. It must be longer than the interval in
    /// which it is written.
    pub fn silence(mut self, limit: Duration) -> Self {
        self.silence = limit;
        self
    }

    /// Reads the heartbeat of the primary `id` from a server; `None` if there is none.
    async fn read(&self, source: &ConnectionSource, id: u64) -> Result<Option<u64>, SourceError> {
        let sql = format!(
            "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', CAST(REPLACE(ts, 'T', ' ') AS \
             DATETIME(6))) FROM {} WHERE server_id = {id}",
            self.table
        );
        let answer = match source.select(&sql, deadline()).await {
            Ok(answer) => answer,
            Err(error) if matches!(error.kind(), &NO_TABLE | ErrorKind::NoDatabase) => {
                return Ok(None);
            }
            Err(error) => return Err(source_error(error)),
        };
        let Some(row) = answer.rows.first() else {
            return Ok(None);
        };
        row.value(0).map(Some).ok_or_else(|| {
            SourceError::new(
                "the heartbeat is not a timestamp; write the column ts in the format of pt-heartbeat",
            )
        })
    }

    /// Writes the next heartbeat, and returns it. It is always later than the last one, even if the clock
    /// went back.
    async fn write_next(&self, id: u64, last: Option<u64>) -> Result<u64, SourceError> {
        let table = &self.table;
        if last.is_none() {
            let create = format!(
                "CREATE TABLE IF NOT EXISTS {table} (ts VARCHAR(26) NOT NULL, \
                 server_id INT UNSIGNED NOT NULL PRIMARY KEY)"
            );
            self.primary
                .write(&create, deadline())
                .await
                .map_err(source_error)?;
        }
        let next = format!(
            "SELECT DATE_FORMAT(next, {FORMAT}), TIMESTAMPDIFF(MICROSECOND, '1970-01-01', next) \
             FROM (SELECT GREATEST(UTC_TIMESTAMP(6), CAST('1970-01-01' AS DATETIME(6)) \
             + INTERVAL {} MICROSECOND) AS next) one",
            last.unwrap_or(0).saturating_add(1)
        );
        let answer = query(&self.primary, &next).await?;
        let (text, next): (String, u64) = (value(&answer, 0)?, value(&answer, 1)?);
        let is_time = |c: u8| c.is_ascii_digit() || b"-T:.".contains(&c);
        if !text.bytes().all(is_time) {
            return Err(unexpected_answer());
        }
        // A literal is replicated correctly in every format of the binary log. `GREATEST` keeps a later
        // time of another writer.
        let write = format!(
            "INSERT INTO {table} (ts, server_id) VALUES ('{text}', {id}) \
             ON DUPLICATE KEY UPDATE ts = GREATEST(ts, '{text}')"
        );
        self.primary
            .write(&write, deadline())
            .await
            .map_err(source_error)?;
        Ok(next)
    }

    /// Returns an error if the heartbeat of the primary has stood still for too long.
    fn check_progress(&self, heartbeat: u64) -> Result<(), SourceError> {
        let now = server::now();
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let since = match *last {
            Some((previous, since)) if previous == heartbeat => since,
            _ => last.insert((heartbeat, now)).1,
        };
        if now.saturating_duration_since(since) <= self.silence {
            return Ok(());
        }
        Err(SourceError::new(format!(
            "the heartbeat on the primary stands still for more than {:?}; check whether its writer is running",
            self.silence
        )))
    }
}

#[async_trait]
impl LagSource for MysqlHeartbeat {
    /// Reads the replica, then the primary, and writes last. So the replica has the time between two polls
    /// to apply a heartbeat, and the position of the leader is that of the moment of the write.
    async fn poll(&self) -> Result<Readings, SourceError> {
        let sql = "SELECT @@global.read_only, @@global.server_id";
        let answer = self
            .primary
            .query_primary(sql, deadline())
            .await
            .map_err(source_error)?;
        let (read_only, id): (String, u64) = (value(&answer, 0)?, value(&answer, 1)?);
        if self.writes && !is_off(&read_only) {
            return Err(SourceError::new(
                "the primary is read-only, and no heartbeat is written; check whether it failed over",
            ));
        }
        let answer = query(&self.replica, "SELECT @@global.server_id").await?;
        if value::<u64>(&answer, 0)? == id {
            return Err(SourceError::new(
                "the replica is its primary, or has its server_id; correct an address, or give each an id of its own",
            ));
        }
        let applied = self.read(&self.replica, id).await?;
        let written = self.read(&self.primary, id).await?;
        let leader = if self.writes {
            self.write_next(id, written).await?
        } else {
            let written = written.ok_or_else(|| {
                SourceError::new(
                    "the primary has no heartbeat; start its writer, or have this source write it",
                )
            })?;
            self.check_progress(written)?;
            written
        };
        let sample = match (written, applied) {
            (Some(written), Some(applied)) => Ok(Sample::new(written, applied).epoch(id)),
            _ => Err(SourceError::new(
                "no heartbeat of its primary has reached the replica yet; check whether it replicates the table",
            )),
        };
        let reading = FollowerReading::new(&self.name, sample);
        Ok(Readings::new().follower(reading).leader(leader, id))
    }
}

/// Quotes both parts of `database.table`; `None` if a part is invalid.
fn quoted(table: &str) -> Option<String> {
    let (database, table) = table.split_once('.')?;
    let is_valid = |name: &str| {
        !name.is_empty() && name.len() <= 64 && !name.contains(['`', '.', '\0', '\\', '\''])
    };
    (is_valid(database) && is_valid(table)).then(|| format!("`{database}`.`{table}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_tables() {
        for (name, expected) in [
            ("ops.heartbeat", Some("`ops`.`heartbeat`")),
            ("my ops.h", Some("`my ops`.`h`")),
            ("heartbeat", None),
            ("a.b.c", None),
            (".b", None),
            ("a.", None),
            ("a.b` WHERE `x", None),
            ("a.b\\", None),
            ("", None),
        ] {
            assert_eq!(quoted(name).as_deref(), expected, "{name}");
        }
    }
}
