//! Queries through any client.

use std::error::Error;
use std::time::Instant;

use async_trait::async_trait;
use health_connection::{CustomClient, ErrorKind, Query, QueryResult, timed};
use health_core::integration::util::error_chain;

use super::{ConnectionSource, Executor, Keep, Response, ResultSet, TextRow};

/// A row that a [`Query`] returns: the name and the text of each column, in order. `None` is NULL.
pub type Row = Vec<(String, Option<String>)>;

impl ConnectionSource {
    /// Creates a source that queries through any client that can return a [`Row`]. Use it for a
    /// client that has no feature here.
    ///
    /// The client keeps control of its connections: the source changes no settings on them, and
    /// never closes them.
    ///
    /// A heartbeat's poll fails if it gets a connection with an open transaction, and leaves that
    /// transaction as it is. On MySQL, unlike MariaDB, the client has to meet one more requirement:
    ///
    /// - If `autocommit` is off, it must accept several statements in one query, and return the
    ///   rows of all of them.
    /// - If `autocommit` is on, it must not use a connection on which the service has run `BEGIN`
    ///   without ending that transaction.
    ///
    /// # Examples
    ///
    /// ```
    /// # #[cfg(feature = "mysql_async")]
    /// # fn example(pool: mysql_async::Pool) {
    /// use health_mysql::{ConnectionSource, MysqlCheck, Query, QueryResult, Row};
    /// use mysql_async::prelude::Queryable;
    ///
    /// struct Database(mysql_async::Pool);
    ///
    /// impl Query for Database {
    ///     type Row = Row;
    ///
    ///     async fn query(&self, sql: &str) -> QueryResult<Row> {
    ///         let convert = |row: mysql_async::Row| {
    ///             let columns = row.columns_ref().iter().enumerate();
    ///             columns.map(|(at, column)| (column.name_str().into(), row.get(at).flatten())).collect()
    ///         };
    ///
    ///         let mut connection = self.0.get_conn().await?;
    ///         let mut result = connection.query_iter(sql).await?;
    ///         let mut rows = Vec::new();
    ///         // Each statement in the query has its own result.
    ///         while !result.is_empty() {
    ///             rows.extend(result.map(convert).await?);
    ///         }
    ///         result.drop_result().await?;
    ///         Ok(rows)
    ///     }
    /// }
    ///
    /// let check = MysqlCheck::new(ConnectionSource::new(Database(pool)));
    /// # }
    /// ```
    pub fn new(client: impl Query<Row = Row>) -> Self {
        Self(Box::new(CustomClient::new(client)))
    }

    /// Creates a source that queries through an async closure, which saves implementing [`Query`].
    /// The closure receives a clone of `pool` and the statement.
    pub fn from_fn<P, F, Fut>(pool: P, query: F) -> Self
    where
        P: Clone + Send + Sync + 'static,
        F: Fn(P, String) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = QueryResult<Row>> + Send + 'static,
    {
        Self(Box::new(CustomClient::from_fn(pool, query)))
    }

    /// Creates a source that queries through a blocking closure. Use it for a synchronous client.
    /// Each call runs on a dedicated thread, so a call that hangs delays neither the runtime nor
    /// the exit of the process.
    pub fn from_blocking_fn<P, F>(pool: P, query: F) -> Self
    where
        P: Send + Sync + 'static,
        F: Fn(&P, &str) -> QueryResult<Row> + Send + Sync + 'static,
    {
        Self(Box::new(CustomClient::from_blocking_fn(pool, query)))
    }
}

#[async_trait]
impl Executor for CustomClient<Row> {
    #[cfg(feature = "lag")]
    fn has_session(&self) -> bool {
        false
    }

    async fn query(&self, sql: &str, deadline: Instant, _: Keep) -> Response {
        let (rows, latency_ms) = timed(self.rows(sql.to_owned(), deadline, classify)).await?;
        Ok(ResultSet {
            rows: rows.into_iter().map(TextRow).collect(),
            latency_ms,
            rejected_login: None,
        })
    }
}

/// Recognizes the errors to which the heartbeat reacts. Clients share only the server's message.
fn classify(error: &(dyn Error + 'static)) -> ErrorKind {
    let message = error_chain(error);
    if message.contains("42S02") || message.contains("' doesn't exist") {
        ErrorKind::NoTable
    } else if message.contains("not supported in the prepared statement protocol") {
        ErrorKind::Unsupported
    } else {
        ErrorKind::Other
    }
}
