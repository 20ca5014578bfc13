//! The position that a replica must reach to have a committed write.

use health_lag::{Position, SourceError};

use super::query::{query, value};
use super::transactions::Gtids;
use crate::connection::{ConnectionSource, is_off};

/// Returns a position that covers all transactions committed on `primary` so far, for
/// [`Follower::wait_for`](health_lag::Follower::wait_for).
///
/// Call it after the commit. It takes two round trips, and needs no privileges.
///
/// The position is a number of transactions, so the follower's source must be
/// a [`MysqlReplica`](super::MysqlReplica). That source needs the primary if the
/// replica has several UUIDs or domains, or is in a cascade. With other sources the wait fails.
///
/// # Errors
///
/// Fails if the server is read-only or has no GTIDs, or if a query fails or takes more than a minute.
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
/// let position = write_position(primary.clone()).await?;
/// replica.wait_for(position, Duration::from_secs(1)).await?;
/// # Ok(()) }
/// ```
pub async fn write_position(primary: impl Into<ConnectionSource>) -> Result<Position, SourceError> {
    let primary = primary.into();
    let row = query(
        &primary,
        "SELECT @@global.read_only, @@global.server_id, @@version",
    )
    .await?;
    if !is_off(&value::<String>(&row, 0)?) {
        return Err(SourceError::new("the primary is read-only"));
    }
    let gtids = Gtids::query(&primary, &value::<String>(&row, 2)?).await?;
    let gtids = gtids.ok_or_else(|| {
        SourceError::new("the primary has no GTIDs: gtid_mode is not ON").permanent(true)
    })?;
    Ok(Position::new(gtids.written().count(), value(&row, 1)?))
}
