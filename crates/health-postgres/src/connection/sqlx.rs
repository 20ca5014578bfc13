//! Queries through an sqlx pool. Compiled once for each version.

use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use health_connection::{ErrorKind, Pool};

#[cfg(feature = "cluster")]
use super::version;
use super::version::SharedPool;
use super::version::sqlx::Row as _;
use super::version::sqlx::error::DatabaseError;
use super::version::sqlx::postgres::{PgPool, PgRow, Postgres};
use crate::connection::{
    ConnectionSource, Executor, Response, ResultSet, Target, TextRow, classify_sqlstate,
};

impl From<PgPool> for ConnectionSource {
    fn from(pool: PgPool) -> Self {
        Self(Box::new(Arc::new(SharedPool::new(pool, classify))))
    }
}

#[async_trait]
impl Executor for Arc<SharedPool<Postgres>> {
    async fn query(&self, sql: &str, target: Target, deadline: Instant) -> Response {
        self.query_and_keep_if(sql, deadline, result_set, move |result| {
            !target.is_missed(result)
        })
        .await
    }

    fn pool(&self) -> Option<Arc<dyn Pool>> {
        Some(self.clone())
    }
}

fn result_set(rows: Vec<PgRow>, latency_ms: f64) -> ResultSet {
    ResultSet {
        rows: rows.into_iter().map(|row| columns(&row)).collect(),
        latency_ms,
        ..ResultSet::default()
    }
}

fn classify(error: &dyn DatabaseError) -> ErrorKind {
    classify_sqlstate(&error.code().unwrap_or_default(), error.message())
}

fn columns(row: &PgRow) -> TextRow {
    (0..row.len()).map(|column| text(row, column)).collect()
}

/// The value of a column; `None` if it is NULL. The simple protocol sends all values as text.
fn text(row: &PgRow, column: usize) -> Option<String> {
    let value = row.try_get_raw(column).ok()?;
    value.as_str().ok().map(str::to_owned)
}

#[cfg(feature = "cluster")]
mod connector {
    use std::sync::Arc;
    use std::time::Duration;

    use health_connection::{ServerError, Stage, timed};

    use super::version::raw_sql;
    use super::version::sqlx::{
        ConnectOptions as _, Connection as _, Error, Executor as _, PgConnection,
    };
    use super::{ErrorKind, PgPool, Response, Target, async_trait, classify, result_set, version};
    use crate::connection::dedicated::{Connect, PostgresConnector, Session};

    /// A pool pauses for up to a fifth of this time between its attempts.
    const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(5);

    impl From<PgPool> for PostgresConnector {
        fn from(pool: PgPool) -> Self {
            Self(Arc::new(pool))
        }
    }

    async fn login(pool: &PgPool) -> Result<(), Error> {
        pool.connect_options().connect().await?.close().await
    }

    async fn open(pool: &PgPool) -> Result<PgConnection, Error> {
        // A pool retries a refused connection, and reports a timeout. A direct attempt finds the
        // cause.
        login(pool).await?;
        let options = pool.connect_options();
        // Only a pool can run `after_connect`, which may set the role or the `search_path`.
        let temporary = pool
            .options()
            .clone()
            .min_connections(0)
            .max_lifetime(None)
            .idle_timeout(None)
            .acquire_timeout(ACQUIRE_TIMEOUT)
            // sqlx would log each slow query of ours with its whole text.
            .connect_lazy_with((*options).clone().disable_statement_logging());
        Ok(temporary.acquire().await?.detach())
    }

    #[async_trait]
    impl Connect for PgPool {
        async fn connect(&self, _: Target) -> Result<Box<dyn Session>, ServerError> {
            match open(self).await {
                Ok(connection) => Ok(Box::new(connection)),
                Err(Error::PoolTimedOut) => {
                    Err(ServerError::new(ErrorKind::TimedOut(Stage::Connect)))
                }
                Err(error) => Err(version::server_error(error, classify)),
            }
        }

        async fn login(&self) -> Result<(), ServerError> {
            let result = login(self).await;
            result.map_err(|error| version::server_error(error, classify))
        }
    }

    #[async_trait]
    impl Session for PgConnection {
        async fn send(&mut self, sql: &str) -> Response {
            match timed(self.fetch_all(raw_sql(sql))).await {
                Ok((rows, latency_ms)) => Ok(result_set(rows, latency_ms)),
                Err(error) => Err(version::server_error(error, classify)),
            }
        }

        fn has_ended(&self) -> bool {
            false
        }
    }
}
