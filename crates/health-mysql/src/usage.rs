//! Finds the fullest limit of connections: that of the server, or that of the account.

use std::time::Instant;

use health_connection::{ConnectionUsage, LimitScope, ServerError};

use crate::availability::{Variables, optional_rows};
use crate::connection::{ConnectionSource, ResultSet, unexpected_answer};

/// The columns that [`query`] needs. The session's value is the account's own limit, or else the
/// global one.
pub(crate) const LIMITS: &str = "@@global.max_connections AS server_limit, \
    @@max_user_connections AS account_limit";

/// Counts the connections of the user, whose name may contain an `@`. MariaDB exempts its
/// administrators from the global limit.
const ACCOUNT: &str = "SELECT COUNT(*) AS used, \
    @@version LIKE '%MariaDB%' AND @@session.max_user_connections = @@global.max_user_connections \
    AND EXISTS (SELECT 1 FROM information_schema.user_privileges \
                WHERE privilege_type IN ('SUPER', 'CONNECTION ADMIN') \
                AND REPLACE(grantee, '''', '') = CURRENT_USER()) AS is_exempt \
    FROM information_schema.processlist \
    WHERE CONCAT(user, '@', SUBSTRING_INDEX(USER(), '@', -1)) = USER()";

/// Returns the usage of the fullest limit. `limits` has the columns of [`LIMITS`].
pub(crate) async fn query(
    source: &ConnectionSource,
    status: &Variables,
    limits: &ResultSet,
    deadline: Instant,
) -> Result<ConnectionUsage, ServerError> {
    let limits = limits.rows.first().ok_or_else(unexpected_answer)?;
    let used = status.number("threads_connected");
    let server = ConnectionUsage {
        used: used.ok_or_else(unexpected_answer)?,
        limit: limits.named("server_limit").ok_or_else(unexpected_answer)?,
        scope: LimitScope::Server,
    };

    // The process list is slow on a server with many connections, so only a limit justifies it.
    let limit = match limits.named::<i64>("account_limit") {
        None | Some(0) => return Ok(server),
        // MariaDB refuses every login at -1.
        Some(limit) => limit.try_into().unwrap_or(0),
    };
    let rows = optional_rows(source, ACCOUNT, deadline).await?;
    let Some(account) = rows.first().filter(|row| row.named("is_exempt") == Some(0)) else {
        return Ok(server);
    };

    Ok(server.fuller(ConnectionUsage {
        used: account.named("used").ok_or_else(unexpected_answer)?,
        limit,
        scope: LimitScope::User,
    }))
}
