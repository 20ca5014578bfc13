//! Queries through a pool. Compiled once for each version of `sqlx`.

use std::io::ErrorKind::NotFound;
use std::pin::pin;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::{Either, select};
use health_checks::server::{
    ErrorKind, Ping, ServerError, Stage, finish_login, timed, with_connection, within,
};
use tokio::time::timeout;

use super::raw_sql;
use super::sqlx::error::DatabaseError;
use super::sqlx::pool::PoolConnection;
use super::sqlx::{ConnectOptions, Connection, Database, Error, Executor, Pool};

/// After this time without a connection, [`acquire`] looks for the reason.
const DIAGNOSE_AFTER: Duration = Duration::from_millis(100);
/// `sqlx` opens both kinds of file when it connects, and its error names neither.
const MISSING_FILE: ErrorKind =
    ErrorKind::Specific("cannot be reached because its socket or a certificate file is missing");

/// Classifies an error that the server returned.
pub type Classify = fn(&dyn DatabaseError) -> ErrorKind;

/// Sends `sql` on a connection from `pool`. `parse` converts the rows and the latency in milliseconds.
///
/// The connection returns to the pool only if there is a response, and `keep` accepts it.
///
/// # Errors
///
/// There is no connection, the query fails, or `deadline` passes.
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
    let query = with_connection(
        acquire(pool, deadline, classify).await?,
        // The first poll sends the logout, without which the server logs an aborted connection.
        |connection| drop(connection.detach().close().now_or_never()),
        async |connection: &mut PoolConnection<DB>| match timed(connection.fetch_all(raw_sql(sql)))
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
    let login = async move { options.connect().await?.close().await };
    let login = login.map(move |result| result.map_err(|error| server_error(error, classify)));
    let connect = pin!(finish_login(deadline, Box::pin(login)));
    let acquire = match within(deadline, Stage::Connect, select(acquire, connect)).await? {
        // A server that hangs also makes the pool time out.
        Either::Left((Err(Error::PoolTimedOut), connect)) => {
            connect.await?;
            return acquired(Err(Error::PoolTimedOut));
        }
        Either::Left((result, _)) => return acquired(result),
        Either::Right((Err(error), _)) => return Err(error),
        Either::Right((Ok(()), acquire)) => acquire,
    };
    acquired(within(deadline, Stage::Pool, acquire).await?)
}

/// Returns a ping outside of `pool`, unless the pool is empty. `sqlx` also counts connections that are being opened.
pub fn ping<DB: Database>(pool: &Pool<DB>, classify: Classify) -> Option<Ping>
where
    for<'c> &'c mut DB::Connection: Executor<'c, Database = DB>,
{
    let options = (pool.size() > 0).then(|| pool.connect_options())?;
    let ping = async move {
        let mut connection = options.connect().await?;
        let response = connection.execute(raw_sql("SELECT 1")).await.map(drop);
        response.and(connection.close().await)
    };
    Some(Box::pin(ping.map(move |result| {
        result.map_err(|error| server_error(error, classify))
    })))
}

/// Converts an error of `sqlx`.
pub fn server_error(error: Error, classify: Classify) -> ServerError {
    match error {
        Error::Database(error) => {
            ServerError::new(classify(error.as_ref())).quoting(error.message())
        }
        Error::Io(error) if error.kind() == NotFound => {
            ServerError::new(MISSING_FILE).quoting(error)
        }
        Error::Io(error) => error.into(),
        Error::Tls(error) => ServerError::new(ErrorKind::Tls).quoting(error),
        // The text may contain bytes of another protocol.
        Error::Protocol(_) => ServerError::new(ErrorKind::UnexpectedAnswer).with_error(error),
        Error::PoolTimedOut => ServerError::new(ErrorKind::TimedOut(Stage::Pool)),
        Error::PoolClosed => ServerError::new(ErrorKind::PoolClosed),
        _ => ServerError::new(ErrorKind::Other).quoting(error),
    }
}
