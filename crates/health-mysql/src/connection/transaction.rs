//! Runs a statement as a separate transaction, on a connection that the service may also use.
//!
//! The service may have left a transaction open on a connection of its pool, and two queries may
//! get two connections. So one query checks that no transaction is open, runs the statement, and
//! ends the transaction that the statement began.

use std::time::Instant;

use health_connection::{ErrorKind, ServerError};

use super::{ConnectionSource, Keep, Response};
use crate::replication::is_mariadb;

/// Limits how long the following statement waits for a lock.
const MARIADB_LOCK_TIMEOUT: &str =
    "SET STATEMENT lock_wait_timeout = 1, innodb_lock_wait_timeout = 1 FOR";

/// These statements end a transaction, whatever the session's `completion_type` is.
const COMMIT: &str = "COMMIT AND NO CHAIN NO RELEASE";
const ROLLBACK: &str = "ROLLBACK AND NO CHAIN NO RELEASE";

/// Fails in a transaction, which skips the rest of a query. Otherwise its second statement undoes
/// the first.
const REQUIRE_NO_TRANSACTION: &str = "SET TRANSACTION READ WRITE; ROLLBACK AND NO CHAIN NO RELEASE";

const MISSING_ROWS: ErrorKind = ErrorKind::Specific(
    "has autocommit off, so the client must return the rows of every statement in a query",
);

impl ConnectionSource {
    /// Sends `SELECT {selection}`, for which the server waits at most 1 s for a lock.
    pub(crate) async fn select(&self, selection: &str, deadline: Instant) -> Response {
        // Only MySQL reads the optimizer hint.
        let sql = format!("SELECT /*+ MAX_EXECUTION_TIME(1000) */ {selection}");
        if self.0.has_session() {
            // Without autocommit, an open transaction would keep its snapshot and its locks.
            let sql = format!("/*M! {MARIADB_LOCK_TIMEOUT} */ {sql}; {ROLLBACK}");
            let response = self.transact(&sql, deadline, keep_after_read).await;
            // A proxy may accept only one statement in a query, like a custom client.
            if !fails_with(&response, &ErrorKind::Unsupported) {
                return response;
            }
        }

        let syntax = Syntax::query(self, deadline).await?;
        if syntax != Syntax::Statements {
            return syntax.send(self, &sql, deadline).await;
        }
        // The extra row shows that an empty result is not just that of the first statement.
        let sql = format!("SELECT 1; {sql}");
        let mut response = syntax.send(self, &sql, deadline).await?;
        if response.rows.is_empty() {
            return Err(ServerError::new(MISSING_ROWS));
        }
        response.rows.remove(0);
        Ok(response)
    }

    /// Commits an idempotent write, for which the server waits at most 1 s for a lock.
    pub(crate) async fn write(&self, sql: &str, deadline: Instant) -> Result<(), ServerError> {
        if !self.0.has_session() {
            let syntax = Syntax::query(self, deadline).await?;
            return syntax.send(self, sql, deadline).await.map(drop);
        }
        // MySQL has no per-statement timeout for writes. An error skips the statement that restores
        // the session, so the connection is then closed.
        let sql = format!(
            "SET @health_table_wait = @@lock_wait_timeout, @health_row_wait = @@innodb_lock_wait_timeout; \
             SET lock_wait_timeout = 1, innodb_lock_wait_timeout = 1; \
             {sql}; {COMMIT}; \
             SET lock_wait_timeout = @health_table_wait, innodb_lock_wait_timeout = @health_row_wait; \
             SET @health_table_wait = NULL, @health_row_wait = NULL"
        );
        let response = self.transact(&sql, deadline, keep_after_write).await;
        response.map(drop)
    }

    /// Sends statements that end a transaction. A transaction that is open on a pool's connection
    /// may have the service's writes, so they then go through a separate connection.
    async fn transact(&self, sql: &str, deadline: Instant, keep: Keep) -> Response {
        let unshared = format!("{ROLLBACK}; {sql}");
        if self.pool().is_none() {
            return self.0.query(&unshared, deadline, keep).await;
        }

        let shared = format!("{REQUIRE_NO_TRANSACTION}; {sql}");
        let response = self.0.query(&shared, deadline, keep).await;
        if fails_with(&response, &ErrorKind::InTransaction)
            && let Some(separate) = self.0.separate()
        {
            return separate.0.query(&unshared, deadline, |_| false).await;
        }
        response
    }
}

/// How a transaction is written for a custom client. Such a client may accept only one statement in
/// a query, or return only the rows of the first, so each form asks as little as possible of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Syntax {
    /// MariaDB with autocommit.
    Conditional,
    /// MariaDB without autocommit, or for a client that prepares its statements.
    Block,
    /// MySQL with autocommit. A single statement cannot look for an open transaction.
    Plain,
    /// MySQL without autocommit.
    Statements,
}

impl Syntax {
    async fn query(source: &ConnectionSource, deadline: Instant) -> Result<Self, ServerError> {
        let sql = "SELECT @@autocommit, @@version";
        let row = source.query(sql, deadline).await?;
        let has_autocommit = !row.is_off(0)?;
        let version: String = row.value(1)?;
        Ok(match (is_mariadb(&version), has_autocommit) {
            (true, true) => Self::Conditional,
            (true, false) => Self::Block,
            (false, true) => Self::Plain,
            (false, false) => Self::Statements,
        })
    }

    /// Runs and commits `sql`.
    async fn send(self, source: &ConnectionSource, sql: &str, deadline: Instant) -> Response {
        match source.query(&self.transaction(sql), deadline).await {
            // MariaDB cannot prepare `EXECUTE IMMEDIATE`.
            Err(error) if self == Self::Conditional && *error.kind() == ErrorKind::Unsupported => {
                source.query(&Self::Block.transaction(sql), deadline).await
            }
            response => response,
        }
    }

    /// The query that runs and commits `sql`, which must contain no backslash.
    fn transaction(self, sql: &str) -> String {
        match self {
            Self::Conditional => format!(
                "{MARIADB_LOCK_TIMEOUT} EXECUTE IMMEDIATE \
                 IF(@@autocommit AND NOT @@in_transaction, '{}', 'SIGNAL SQLSTATE ''25001'' \
                 SET MESSAGE_TEXT = ''a transaction is in progress, or autocommit is off''')",
                sql.replace('\'', "''")
            ),
            // A statement must not start with an executable comment here. MariaDB would log it
            // without the start of that comment, and its replicas would stop.
            Self::Block => format!(
                "BEGIN NOT ATOMIC {REQUIRE_NO_TRANSACTION}; BEGIN \
                 DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN {ROLLBACK}; RESIGNAL; END; \
                 {MARIADB_LOCK_TIMEOUT} {sql}; {COMMIT}; END; END"
            ),
            Self::Plain => sql.to_owned(),
            Self::Statements => format!("{REQUIRE_NO_TRANSACTION}; {sql}; {COMMIT}"),
        }
    }
}

/// Rejects a connection on which a read has failed after it may have opened its table, because the
/// error skips the statement that ends the transaction.
fn keep_after_read(response: &Response) -> bool {
    match response {
        Ok(_) => true,
        Err(error) => {
            matches!(
                error.kind(),
                ErrorKind::NoTable | ErrorKind::InTransaction | ErrorKind::Unsupported
            ) || error.kind().is_permanent()
        }
    }
}

/// Rejects a connection on which a write has failed after it changed the session.
fn keep_after_write(response: &Response) -> bool {
    response.is_ok() || fails_with(response, &ErrorKind::InTransaction)
}

fn fails_with(response: &Response, kind: &ErrorKind) -> bool {
    matches!(response, Err(error) if error.kind() == kind)
}
