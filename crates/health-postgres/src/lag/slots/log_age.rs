//! Estimates the age of log that was written before the first poll, from the modification times of
//! its files and from the last checkpoint.
//!
//! The `inactive_since` of a slot is of no use here: the database may have been idle since.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use health_core::integration::util::lock;
use health_lag::SourceError;
use tokio::time::timeout;

use super::slot::Primary;
use crate::connection::{ConnectionSource, Target};
use crate::lag::{boolean, duration, number, query, unexpected_answer};

/// A refused query would be logged by the server, and would abort a shared client's transaction.
const PRIVILEGES_SQL: &str = "SELECT \
    pg_catalog.has_function_privilege('pg_catalog.pg_ls_waldir()', 'EXECUTE'), \
    pg_catalog.has_function_privilege('pg_catalog.pg_control_checkpoint()', 'EXECUTE')";

/// Selects the start and the end of each file, and the time since its last write. Several timelines
/// may have a file at one position. Windows may not update the time of the file that is in use.
const FILES_SQL: &str = "SELECT start, start + size, \
    extract(epoch FROM pg_catalog.clock_timestamp() - max(modification))::float8 \
    FROM (SELECT size, modification, ('x' || substr(name, 9, 8))::bit(32)::int8 * 4294967296 \
    + ('x' || substr(name, 17, 8))::bit(32)::int8 * size AS start \
    FROM pg_catalog.pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$') AS files \
    WHERE start + size <= pg_catalog.pg_current_wal_flush_lsn() - '0/0' \
    OR pg_catalog.version() !~* 'windows|visual|mingw' GROUP BY start, size";

/// Selects the same for the log before the last checkpoint.
const CHECKPOINT_SQL: &str = "SELECT 0, redo_lsn - '0/0', \
    extract(epoch FROM pg_catalog.clock_timestamp() - checkpoint_time)::float8 \
    FROM pg_catalog.pg_control_checkpoint()";

/// The server rounds both kinds of time down to this.
const RESOLUTION: Duration = Duration::from_secs(1);
/// The queries must leave time for the rest of a poll.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Some managed servers always fail the queries.
const ATTEMPTS: u8 = 3;

/// The times at which the log ended at some positions, ordered by position.
#[derive(Debug, Default)]
pub(super) struct LogAge(Vec<Mark>);

#[derive(Debug)]
struct Mark {
    position: u64,
    /// How long before `read_at` the log ended there.
    age: Duration,
    read_at: Instant,
}

impl Mark {
    fn age(&self, now: Instant) -> Duration {
        let elapsed = now.saturating_duration_since(self.read_at);
        self.age.saturating_add(elapsed)
    }
}

impl LogAge {
    /// The lower and the upper bound of the age of the log that follows `position`.
    pub(super) fn bounds(&self, position: u64, now: Instant) -> (Duration, Duration) {
        let reached = self.0.partition_point(|mark| mark.position <= position);
        let (earlier, later) = self.0.split_at(reached);
        let min = later.first().map_or(Duration::ZERO, |mark| mark.age(now));
        let max = earlier.last().map_or(Duration::MAX, |mark| mark.age(now));
        (min.saturating_sub(RESOLUTION), max)
    }

    /// `end` is a position of the primary from before this call.
    async fn read(source: &ConnectionSource, end: u64) -> Result<Self, SourceError> {
        let privileges = query(source, PRIVILEGES_SQL, Target::Primary).await?;
        let privileges = privileges.first().ok_or_else(unexpected_answer)?;

        let mut marks = Vec::new();
        for (column, sql) in [FILES_SQL, CHECKPOINT_SQL].into_iter().enumerate() {
            if !boolean(privileges, column)? {
                continue;
            }
            let rows = query(source, sql, Target::Primary).await?;
            let read_at = health_connection::now();
            for row in &rows {
                let start: u64 = number(row, 0)?.ok_or_else(unexpected_answer)?;
                let position: u64 = number(row, 1)?.ok_or_else(unexpected_answer)?;
                // A file beyond the end is recycled, and has the time of its earlier use.
                if let Some(age) = duration(row, 2)?.filter(|_| start < end) {
                    marks.push(Mark {
                        position: position.min(end),
                        age,
                        read_at,
                    });
                }
            }
        }

        marks.sort_by_key(|mark| mark.position);
        Ok(Self(marks))
    }
}

/// Reads the age once for each log. From then on, the monitor dates the log by its own polls.
#[derive(Debug, Default)]
pub(super) struct LogAgeCache(Mutex<CacheState>);

#[derive(Debug, Default)]
struct CacheState {
    timeline: u64,
    end: u64,
    attempts: u8,
    age: Option<Arc<LogAge>>,
}

impl LogAgeCache {
    /// The result has no bounds if the server does not provide them.
    pub(super) async fn get(
        &self,
        source: &ConnectionSource,
        primary: &Primary<'_>,
    ) -> Arc<LogAge> {
        if self.start_attempt(primary)
            && let Ok(Ok(age)) = timeout(TIMEOUT, LogAge::read(source, primary.end)).await
        {
            lock(&self.0).age = Some(Arc::new(age));
        }
        lock(&self.0).age.clone().unwrap_or_default()
    }

    /// Returns whether to read the age now. An attempt counts even if its poll is cancelled.
    fn start_attempt(&self, primary: &Primary<'_>) -> bool {
        let mut state = lock(&self.0);
        if primary.timeline != state.timeline || primary.end < state.end {
            *state = CacheState::default();
        }
        state.timeline = primary.timeline;
        state.end = primary.end;

        let is_due = state.age.is_none() && state.attempts < ATTEMPTS;
        state.attempts += u8::from(is_due);
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_age_lies_between_the_neighboring_marks() {
        let secs = Duration::from_secs;
        let read_at = health_connection::now();
        let marks = [(100, 900), (200, 60)].map(|(position, age)| Mark {
            position,
            age: secs(age),
            read_at,
        });
        let log = LogAge(marks.into());

        for (position, expected) in [
            (99, (secs(904), Duration::MAX)),
            (100, (secs(64), secs(905))),
            (200, (secs(0), secs(65))),
        ] {
            assert_eq!(log.bounds(position, read_at + secs(5)), expected);
        }
    }
}
