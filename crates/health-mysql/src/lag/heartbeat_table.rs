//! Reads and writes the table of `pt-heartbeat`.

use std::time::Duration;

use health_checks::InvalidSettings;
use health_connection::ErrorKind;
use health_lag::SourceError;

use super::query::{explain, query, source_error, unexpected_answer, value, write};
use crate::NAME;
use crate::connection::ConnectionSource;

/// The format of `pt-heartbeat`. Its texts sort by time.
const FORMAT: &str = "'%Y-%m-%dT%H:%i:%s.%f'";
const TIME: &str = "CAST(REPLACE(ts, 'T', ' ') AS DATETIME(6))";

pub(super) const NOT_REPLICATED: &str = "no heartbeat of its primary has reached the replica yet";

/// A time on the clock of the primary.
pub(super) struct Heartbeat {
    text: String,
    pub(super) microseconds: u64,
}

/// Database and table, quoted.
#[derive(Debug)]
pub(super) struct HeartbeatTable(String);

impl Heartbeat {
    /// Reads the primary's clock. The result is always later than `last`, even if the clock went
    /// back.
    pub(super) async fn next(
        primary: &ConnectionSource,
        last: Option<u64>,
    ) -> Result<Self, SourceError> {
        let sql = format!(
            "SELECT DATE_FORMAT(next, {FORMAT}), TIMESTAMPDIFF(MICROSECOND, '1970-01-01', next) \
             FROM (SELECT GREATEST(UTC_TIMESTAMP(6), CAST('1970-01-01' AS DATETIME(6)) \
             + INTERVAL {} MICROSECOND) AS next) one",
            last.unwrap_or(0).saturating_add(1)
        );
        let answer = query(primary, &sql).await?;
        let text: String = value(&answer, 0)?;
        if !has_only_timestamp_characters(&text) {
            return Err(unexpected_answer());
        }
        Ok(Self {
            text,
            microseconds: value(&answer, 1)?,
        })
    }
}

impl HeartbeatTable {
    pub(super) fn new(name: &str) -> Result<Self, InvalidSettings> {
        quoted(name).map(Self).ok_or_else(|| {
            InvalidSettings::new(
                NAME,
                "cannot use the name of the heartbeat table; expected database.table",
            )
        })
    }

    /// Reads the heartbeat of the primary with this `id` from a server; `None` if there is none.
    pub(super) async fn read(
        &self,
        source: &ConnectionSource,
        id: u64,
    ) -> Result<Option<u64>, SourceError> {
        let table = &self.0;
        let sql = format!(
            "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', {TIME}) FROM {table} WHERE server_id = {id}"
        );
        microseconds(source, &sql).await
    }

    /// The age of the newest replicated heartbeat, apart from those of the servers in `ignored`.
    pub(super) async fn age(
        &self,
        replica: &ConnectionSource,
        ignored: &[u64],
    ) -> Result<Duration, SourceError> {
        let mut ignored: Vec<_> = ignored.iter().map(u64::to_string).collect();
        ignored.push("@@global.server_id".to_owned());
        let sql = format!(
            "GREATEST(0, TIMESTAMPDIFF(MICROSECOND, {TIME}, UTC_TIMESTAMP(6))) FROM {} \
             WHERE server_id NOT IN ({}) ORDER BY ts DESC LIMIT 1",
            self.0,
            ignored.join(", ")
        );
        let age = microseconds(replica, &sql).await?;
        age.map(Duration::from_micros)
            .ok_or_else(|| SourceError::new(NOT_REPLICATED))
    }

    pub(super) async fn create(&self, primary: &ConnectionSource) -> Result<(), SourceError> {
        let table = &self.0;
        let create = format!(
            "CREATE TABLE IF NOT EXISTS {table} (ts VARCHAR(26) NOT NULL, \
             server_id INT UNSIGNED NOT NULL PRIMARY KEY)"
        );
        write(primary, &create).await
    }

    /// Writes the heartbeat of the primary with this `id`.
    pub(super) async fn write(
        &self,
        primary: &ConnectionSource,
        id: u64,
        heartbeat: &Heartbeat,
    ) -> Result<(), SourceError> {
        let table = &self.0;
        let text = &heartbeat.text;
        // A literal is replicated correctly in every format of the binary log. `GREATEST` keeps a
        // later time of another writer.
        let insert = format!(
            "INSERT INTO {table} (ts, server_id) VALUES ('{text}', {id}) \
             ON DUPLICATE KEY UPDATE ts = GREATEST(ts, '{text}')"
        );
        write(primary, &insert).await
    }
}

/// Selects one value; `None` if its row or table does not exist.
async fn microseconds(source: &ConnectionSource, sql: &str) -> Result<Option<u64>, SourceError> {
    let answer = match explain(source, |deadline| source.select(sql, deadline)).await {
        Ok(answer) => answer,
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::NoTable | ErrorKind::NoDatabase | ErrorKind::DatabaseDenied
            ) =>
        {
            return Ok(None);
        }
        Err(error) => return Err(source_error(error)),
    };
    let Some(row) = answer.rows.first() else {
        return Ok(None);
    };
    row.value(0).map(Some).ok_or_else(|| {
        SourceError::new(
            "the column ts of the heartbeat is not a timestamp in the format of pt-heartbeat",
        )
    })
}

/// Quotes both parts of `database.table`; `None` if a part is invalid.
fn quoted(table: &str) -> Option<String> {
    let (database, table) = table.split_once('.')?;
    if !is_identifier(database) || !is_identifier(table) {
        return None;
    }
    Some(format!("`{database}`.`{table}`"))
}

/// Whether `name` can be put between backticks as the name of a database or a table.
fn is_identifier(name: &str) -> bool {
    !name.is_empty() && name.len() <= 64 && !name.contains(['`', '.', '\0', '\\', '\''])
}

/// Whether a timestamp from the server is safe to put into a statement as a literal.
fn has_only_timestamp_characters(text: &str) -> bool {
    text.bytes()
        .all(|c| c.is_ascii_digit() || b"-T:.".contains(&c))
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
