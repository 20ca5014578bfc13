//! The position that a replica must reach to have a committed write.

use health_lag::{Position, SourceError};

use super::mariadb_gtids::position;
use super::mysql_gtids::set;
use super::query::{deadline, source_error, value};
use crate::connection::{ConnectionSource, READ_ONLY, is_off};

/// Returns a position that covers all transactions committed on `primary` so far, for
/// [`Follower::wait_for`](health_lag::Follower::wait_for).
///
/// Call it after the commit. It takes one round trip, and needs no privileges.
///
/// The position is a number of transactions, so the follower's source must be a
/// [`MysqlReplica`](super::MysqlReplica) with its [primary](super::MysqlReplica::primary). With
/// other sources the wait fails. A reset of the binary log starts the numbers again, so only a poll
/// that begins after this call proves the position. For a deserialized position, the poll must
/// begin after the call of `wait_for`.
///
/// # Errors
///
/// Fails if the server is read-only or has no GTIDs, or if a query fails or takes more than a
/// minute. The write has been committed all the same, so read from the primary instead of failing
/// the request.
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
/// # async fn order(primary: sqlx::MySqlPool, replica: health_lag::Follower) -> Result<(), Box<dyn std::error::Error>> {
/// use std::time::Duration;
/// use health_mysql::lag::write_position;
///
/// sqlx::query("INSERT INTO orders VALUES ()").execute(&primary).await?;
/// let can_read_from_replica = match write_position(primary.clone()).await {
///     Ok(position) => replica.wait_for(position, Duration::from_secs(1)).await.is_ok(),
///     Err(_) => false,
/// };
/// # Ok(()) }
/// ```
pub async fn write_position(primary: impl Into<ConnectionSource>) -> Result<Position, SourceError> {
    let primary = primary.into();
    // After a switchover, a second query through a pool could reach another server. MariaDB
    // executes only the first comment, and MySQL only the second.
    let sql = format!(
        "SELECT {READ_ONLY}, @@global.server_id \
         /*M! , @@global.gtid_binlog_state, 'MariaDB' */ \
         /*!50700 , @@global.gtid_executed, @@global.gtid_mode */"
    );
    // A poll logs in outside of a full pool to explain its wait. This query does not, because each
    // request of a busy service would open a connection.
    let row = primary
        .query(&sql, deadline())
        .await
        .map_err(source_error)?;
    if !is_off(&value::<String>(&row, 0)?) {
        return Err(SourceError::new("the primary is read-only"));
    }
    let gtids: String = value(&row, 2)?;
    let gtid_mode: String = value(&row, 3)?;
    let written = match gtid_mode.as_str() {
        "MariaDB" => position(&gtids)?.transactions(),
        "ON" => set(&gtids)?,
        _ => {
            let error = SourceError::new("the primary has no GTIDs: gtid_mode is not ON");
            return Err(error.permanent(true));
        }
    };
    // A sample from before a reset of the binary log would seem to cover the position.
    Ok(Position::new(written.count(), value(&row, 1)?).read_at(health_connection::now()))
}
