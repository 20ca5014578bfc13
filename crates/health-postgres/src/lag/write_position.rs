//! The position that a standby must reach to have a committed write.

use health_lag::{Position, SourceError};

use super::{TIMEOUT, leader, position, source_error, unexpected_answer};
use crate::connection::{ConnectionSource, Target};

/// Only the insert position covers asynchronous commits. On a quiet primary a standby may not reach
/// it for a long time: it can follow records that no commit flushes, or the header of an empty
/// page. So unless it is flushed, this transaction takes an ID. Its commit record then follows the
/// position, and is flushed.
const SQL: &str = concat!(
    "SELECT lsn, CASE WHEN lsn IS NULL THEN NULL \
     WHEN lsn > pg_catalog.pg_current_wal_flush_lsn() THEN pg_catalog.txid_current() END \
     FROM (SELECT CASE WHEN NOT pg_catalog.pg_is_in_recovery() \
     THEN pg_catalog.pg_current_wal_insert_lsn() END AS lsn) AS inserted; ",
    leader_sql!()
);

/// Returns a position that covers all transactions committed on `primary` so far, for
/// [`Follower::wait_for`](health_lag::Follower::wait_for).
///
/// Call it after the commit, through any connection to the primary. It also covers commits with
/// `synchronous_commit = off`. It takes one round trip and at most one transaction ID, and needs no
/// privileges.
///
/// The position also includes the writes of open transactions, which can add `wal_writer_delay`
/// (200 ms) to the wait.
///
/// # Errors
///
/// Fails if the server is a standby, or if the query fails or takes more than a minute. The write
/// has been committed all the same, so read from the primary instead of failing the request.
///
/// The call waits for a pool like the service's own queries. On an sqlx pool, a dead server
/// therefore looks like a full pool, and the call fails only after the pool's `acquire_timeout`.
///
/// # Cancel safety
///
/// This function is cancel safe.
///
/// # Examples
///
/// ```
/// # #[cfg(feature = "sqlx")]
/// # async fn order(primary: sqlx::PgPool, standby: health_lag::Follower) -> Result<(), Box<dyn std::error::Error>> {
/// use std::time::Duration;
/// use health_postgres::lag::write_position;
///
/// sqlx::query("INSERT INTO orders DEFAULT VALUES").execute(&primary).await?;
/// let can_read_from_standby = match write_position(primary.clone()).await {
///     Ok(position) => standby.wait_for(position, Duration::from_secs(1)).await.is_ok(),
///     Err(_) => false,
/// };
/// # Ok(()) }
/// ```
pub async fn write_position(primary: impl Into<ConnectionSource>) -> Result<Position, SourceError> {
    let primary = primary.into();
    // Unlike a poll, this does not log in separately to find out why the pool is slow. On a busy
    // service, each request would open such a connection.
    let response = primary
        .query(SQL, Target::Primary, health_connection::now() + TIMEOUT)
        .await;
    let rows = response.map_err(source_error)?.rows;
    let [inserted, primary] = rows.as_slice() else {
        return Err(unexpected_answer());
    };
    let (_, timeline) = leader(primary)?;
    let offset = position(inserted, 0)?.ok_or_else(unexpected_answer)?;
    Ok(Position::new(offset, timeline))
}
