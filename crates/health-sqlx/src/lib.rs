//! Runs queries through an `sqlx` pool and classifies their errors, for `health-mysql`,
//! `health-postgres` and `health-sqlite`.
//!
//! A service uses those crates. This one is separate from `health-checks` so that only they build `sqlx`.

use std::pin::pin;
use std::time::{Duration, Instant};

use futures_util::future::{Either, select};
use health_checks::server::{
    ErrorKind, ServerError, Stage, timed, with_connection_kept_if, within,
};
use sqlx::error::DatabaseError;
use sqlx::pool::PoolConnection;
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, Database, Error, Executor, Pool, raw_sql};
use tokio::time::timeout;

/// After this time without a connection, [`acquire`] looks for the reason.
const DIAGNOSE_AFTER: Duration = Duration::from_millis(100);

/// Classifies an error that the server returned.
pub type Classify = fn(&dyn DatabaseError) -> ErrorKind;

/// Sends `sql` on a connection from `pool`. Returns the rows, and the latency in milliseconds.
///
/// A connection without an answer is closed, not returned to the pool.
pub async fn query<DB: Database>(
    pool: &Pool<DB>,
    sql: &str,
    deadline: Instant,
    classify: Classify,
) -> Result<(Vec<DB::Row>, f64), ServerError>
where
    for<'c> &'c mut DB::Connection: Executor<'c, Database = DB>,
{
    query_and_keep_if(
        pool,
        sql,
        deadline,
        classify,
        |rows, latency_ms| (rows, latency_ms),
        |_| true,
    )
    .await
}

/// Like [`query`], but converts the response with `parse`, and closes the connection unless `keep`
/// accepts the result.
pub async fn query_and_keep_if<DB: Database, T>(
    pool: &Pool<DB>,
    sql: &str,
    deadline: Instant,
    classify: Classify,
    parse: impl FnOnce(Vec<DB::Row>, f64) -> T,
    keep: impl FnOnce(&Result<T, ServerError>) -> bool,
) -> Result<T, ServerError>
where
    for<'c> &'c mut DB::Connection: Executor<'c, Database = DB>,
{
    let sql = AssertSqlSafe(sql.to_owned());
    let query = with_connection_kept_if(
        acquire(pool, deadline, classify).await?,
        |connection| drop(connection.detach()),
        async |connection: &mut PoolConnection<DB>| match timed(
            raw_sql(sql).fetch_all(&mut **connection),
        )
        .await
        {
            Ok((rows, latency_ms)) => Ok(parse(rows, latency_ms)),
            Err(error) => Err(server_error(error, classify)),
        },
        keep,
    );
    within(deadline, Stage::Query, query).await?
}

/// Acquires a connection from `pool`.
///
/// While the server refuses connections, the pool tries again until its `acquire_timeout`, and then
/// reports only a timeout. So if no connection is available after 100 ms, one connection is made
/// outside of the pool, to find the reason. It does not count as one of the pool's
/// `max_connections`.
async fn acquire<DB: Database>(
    pool: &Pool<DB>,
    deadline: Instant,
    classify: Classify,
) -> Result<PoolConnection<DB>, ServerError> {
    let acquired = |result: Result<_, Error>| result.map_err(|error| server_error(error, classify));
    let mut acquire = pin!(pool.acquire());
    if let Ok(result) = timeout(DIAGNOSE_AFTER, &mut acquire).await {
        return acquired(result);
    }
    let options = pool.connect_options();
    let connect = pin!(async { options.connect().await?.close().await });
    let acquire = match within(deadline, Stage::Connect, select(acquire, connect)).await? {
        Either::Left((result, _)) => return acquired(result),
        Either::Right((Err(error), _)) => return Err(server_error(error, classify)),
        Either::Right((Ok(()), acquire)) => acquire,
    };
    acquired(within(deadline, Stage::Pool, acquire).await?)
}

/// Converts an error of `sqlx`.
pub fn server_error(error: Error, classify: Classify) -> ServerError {
    let kind = match &error {
        Error::Database(error) => classify(error.as_ref()),
        Error::Io(error) => ErrorKind::from_io(error),
        Error::Tls(_) => ErrorKind::Tls,
        Error::Protocol(_) => ErrorKind::UnexpectedAnswer,
        Error::PoolTimedOut => ErrorKind::TimedOut(Stage::Pool),
        Error::PoolClosed => ErrorKind::PoolClosed,
        _ => ErrorKind::Other,
    };
    ServerError::with_error(kind, error)
}
