//! The ways to reach a server: a pool or a client of the service, or a connection of our own.

#[cfg(feature = "tokio-postgres")]
mod client;
#[cfg(feature = "deadpool")]
mod deadpool;
#[cfg(feature = "tokio-postgres")]
mod own;
#[cfg(feature = "sqlx")]
mod sqlx;

use std::fmt;
use std::time::Instant;

use async_trait::async_trait;
use health_checks::server::{ErrorKind, ServerError};

/// The source of connections for a check or a lag source. These types convert into it:
///
/// | from | feature |
/// |---|---|
/// | `sqlx::PgPool` | `sqlx` |
/// | `deadpool_postgres::Pool` | `deadpool` |
/// | `tokio_postgres::Client`, also in an `Arc` | `tokio-postgres` |
///
/// If the compiler reports that one of these does not convert, its feature is off, or the service
/// uses another version of its crate than `health-postgres`: `cargo tree --duplicates` lists both.
///
/// A connection of a pool whose query gets no answer in time is closed, not returned. A client
/// cannot be replaced: it has at most one query in flight, and once its connection has ended,
/// every query fails.
pub struct ConnectionSource(Box<dyn Executor>);

impl ConnectionSource {
    /// Sends `sql` in one round trip. Cancel safe.
    ///
    /// The simple protocol needs no prepared statement, so that this works through a pooler such
    /// as `PgBouncer`.
    pub(crate) async fn query(
        &self,
        sql: &str,
        deadline: Instant,
    ) -> Result<ResultSet, ServerError> {
        self.0.query(sql, deadline).await
    }

    /// Like [`query`](Self::query), but sends `sql` at most once, because it changes data.
    #[cfg(feature = "cluster")]
    pub(crate) async fn write(
        &self,
        sql: &str,
        deadline: Instant,
    ) -> Result<ResultSet, ServerError> {
        self.0.write(sql, deadline).await
    }
}

/// Omits the address, which may contain a password.
impl fmt::Debug for ConnectionSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectionSource").finish_non_exhaustive()
    }
}

#[async_trait]
trait Executor: Send + Sync {
    async fn query(&self, sql: &str, deadline: Instant) -> Result<ResultSet, ServerError>;

    /// Never sends `sql` a second time, because the server may have carried it out.
    #[cfg(feature = "cluster")]
    async fn write(&self, sql: &str, deadline: Instant) -> Result<ResultSet, ServerError> {
        self.query(sql, deadline).await
    }
}

/// The columns of a row as text; `None` is NULL.
pub(crate) type TextRow = Vec<Option<String>>;

/// The answer to a query.
pub(crate) struct ResultSet {
    /// The rows of all statements, in order.
    pub(crate) rows: Vec<TextRow>,
    pub(crate) latency_ms: f64,
    /// Whether the connection uses TLS, where that is known.
    pub(crate) tls: Option<&'static str>,
}

/// Classifies a server error by its SQLSTATE: see appendix A of PostgreSQL's manual.
#[allow(dead_code, reason = "without a feature there is no connection")]
fn classify_sqlstate(code: &str) -> ErrorKind {
    match code {
        "28000" | "28P01" => ErrorKind::Credentials,
        "3D000" => ErrorKind::NoDatabase,
        "53300" => ErrorKind::TooManyConnections("max_connections"),
        "57P03" => ErrorKind::NotReady,
        "57P01" | "57P02" | "57P04" | "57P05" => ErrorKind::Ended,
        "57014" => ErrorKind::Cancelled,
        "25006" => ErrorKind::Specific(
            "refuses writes; check whether it is a standby, or `default_transaction_read_only` is on",
        ),
        "42501" => ErrorKind::Permission(
            "grant it CONNECT on the database, pg_monitor to read the replication lag, and CREATE on the schema to store a cluster",
        ),
        // A code is five letters and digits. Anything else that a server sends is not shown.
        _ if code.len() == 5 && code.bytes().all(|byte| byte.is_ascii_alphanumeric()) => {
            ErrorKind::Code(format!("SQLSTATE {code}"))
        }
        _ => ErrorKind::UnexpectedAnswer,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sqlstates() {
        for (code, expected) in [
            ("28P01", ErrorKind::Credentials),
            ("28000", ErrorKind::Credentials),
            ("3D000", ErrorKind::NoDatabase),
            ("53300", ErrorKind::TooManyConnections("max_connections")),
            ("57P03", ErrorKind::NotReady),
            ("57P01", ErrorKind::Ended),
            ("57014", ErrorKind::Cancelled),
            ("XX000", ErrorKind::Code("SQLSTATE XX000".to_owned())),
            ("<b>!!", ErrorKind::UnexpectedAnswer),
            ("", ErrorKind::UnexpectedAnswer),
        ] {
            assert_eq!(classify_sqlstate(code), expected, "{code}");
        }
        let denied = classify_sqlstate("42501");
        assert!(matches!(denied, ErrorKind::Permission(_)), "{denied:?}");
    }
}
