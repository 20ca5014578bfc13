//! Sources of replication lag for [`health-lag`](health_lag): a replica by its positions, or by a
//! heartbeat that is written on its primary.
//!
//! ```
//! # #[cfg(feature = "mysql_async")]
//! # fn watch(db1: mysql_async::Pool, db2: mysql_async::Pool) -> Result<(), Box<dyn std::error::Error>> {
//! use health_lag::LagMonitor;
//! use health_mysql::lag::MysqlReplica;
//!
//! # let health = health_core::Health::new();
//! let monitor = LagMonitor::new(&health)?;
//! monitor.poll("db1", MysqlReplica::by_gtid("db2", db2).primary(db1)).start()?;
//! # Ok(())
//! # }
//! ```
//!
//! | source | position | needs |
//! |---|---|---|
//! | [`MysqlReplica::by_gtid`] | number of transactions, by global transaction ids | its primary if it can be reached; with MySQL `gtid_mode=ON` |
//! | [`MysqlReplica::by_file`] | bytes of the binary log | its primary |
//! | [`MysqlHeartbeat`] | microseconds of a time in a table | its primary, and something that writes the time: this source or `pt-heartbeat` |
//!
//! The epoch is the server id of the primary.
//!
//! `Seconds_Behind_Source` is not used as the lag: it is zero while the replica receives nothing, and
//! NULL while replication is broken.
//!
//! The tests use MariaDB 10.11. For MySQL only the column names and the GTID sets are tested, as
//! Debian does not package its server.

mod binlog;
mod gtid_position;
mod gtid_set;
mod heartbeat;
mod progress;
mod replica;

pub use heartbeat::MysqlHeartbeat;
pub use replica::MysqlReplica;

use std::str::FromStr;
use std::time::{Duration, Instant};

use health_checks::server::{self, ServerError};
use health_lag::SourceError;

use crate::NAME;
use crate::connection::{self, ConnectionSource, ResultSet};

/// The timeout of a query. A poller has a timeout of its own, which is usually shorter.
const TIMEOUT: Duration = Duration::from_mins(1);

fn deadline() -> Instant {
    server::now() + TIMEOUT
}

async fn query(source: &ConnectionSource, sql: &str) -> Result<ResultSet, SourceError> {
    source.query(sql, deadline()).await.map_err(source_error)
}

/// A column of the first row of an answer.
fn value<T: FromStr>(answer: &ResultSet, column: usize) -> Result<T, SourceError> {
    answer.value(column).map_err(source_error)
}

fn source_error(error: ServerError) -> SourceError {
    let (message, private) = error.into_parts(NAME);
    match private {
        Some(private) => SourceError::new(message).with_error(private),
        None => SourceError::new(message),
    }
}

/// The error for a malformed result.
fn unexpected_answer() -> SourceError {
    source_error(connection::unexpected_answer())
}
