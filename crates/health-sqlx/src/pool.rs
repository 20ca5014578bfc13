//! Queries through a pool. Compiled once for each version of `sqlx`.

use std::io::ErrorKind::NotFound;
use std::pin::pin;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::{Either, select};
use health_checks::server::{
    self, ErrorKind, Login, ServerError, Stage, finish_login, timed, with_connection, within,
};
use health_core::async_trait;
use health_core::integration::lock;
use tokio::time::timeout;

use super::raw_sql;
use super::sqlx::error::DatabaseError;
use super::sqlx::pool::PoolConnection;
use super::sqlx::{ConnectOptions, Connection, Database, Error, Executor, Pool};

const PING: &str = "SELECT 1";
/// After this time without a connection, [`SharedPool::acquire`] looks for the reason.
const DIAGNOSE_AFTER: Duration = Duration::from_millis(100);
/// `sqlx` opens both kinds of file when it connects, and its error names neither.
const MISSING_FILE: ErrorKind =
    ErrorKind::Specific("cannot be reached because its socket or a certificate file is missing");

/// Classifies an error that the server returned.
pub type Classify = fn(&dyn DatabaseError) -> ErrorKind;

/// The service's pool.
#[derive(Debug)]
pub struct SharedPool<DB: Database> {
    pool: Pool<DB>,
    classify: Classify,
    /// The deadline of the last run that logged in outside of the pool. All queries of a run have the same deadline.
    diagnosed_run: Mutex<Option<Instant>>,
}

impl<DB: Database> SharedPool<DB>
where
    for<'c> &'c mut DB::Connection: Executor<'c, Database = DB>,
{
    /// Wraps `pool`.
    pub fn new(pool: Pool<DB>, classify: Classify) -> Self {
        Self {
            pool,
            classify,
            diagnosed_run: Mutex::default(),
        }
    }

    /// Sends `sql` on a connection from the pool. `parse` converts the rows and the latency in milliseconds.
    ///
    /// The connection returns to the pool only if there is a response, and `keep` accepts it.
    ///
    /// # Errors
    ///
    /// There is no connection, the query fails, or `deadline` passes.
    pub async fn query_and_keep_if<T>(
        &self,
        sql: &str,
        deadline: Instant,
        parse: impl FnOnce(Vec<DB::Row>, f64) -> T,
        keep: impl FnOnce(&Result<T, ServerError>) -> bool,
    ) -> Result<T, ServerError> {
        let connection = self.acquire(deadline).await?;
        let query = self.send(connection, sql, parse, keep);
        within(deadline, Stage::Query, query).await?
    }

    async fn send<T>(
        &self,
        connection: PoolConnection<DB>,
        sql: &str,
        parse: impl FnOnce(Vec<DB::Row>, f64) -> T,
        keep: impl FnOnce(&Result<T, ServerError>) -> bool,
    ) -> Result<T, ServerError> {
        let query = async |connection: &mut PoolConnection<DB>| {
            let result = timed(connection.fetch_all(raw_sql(sql))).await;
            match result {
                Ok((rows, latency_ms)) => Ok(parse(rows, latency_ms)),
                Err(error) => Err(server_error(error, self.classify)),
            }
        };
        with_connection(connection, close, query, keep).await
    }

    /// Acquires a connection. A timeout at [`Stage::Pool`] means that the server responds.
    ///
    /// While the server refuses connections, the pool retries until its `acquire_timeout`, and then reports only a
    /// timeout. So if no connection is available after 100 ms, one login outside of the pool finds the reason. It does
    /// not count as one of the pool's `max_connections`.
    ///
    /// The pool's open connections may still work if that login has its credentials rejected, or cannot reach the host,
    /// as when DNS fails. So the wait continues, and an unreachable host is reported only if the pool does not deliver.
    /// A pool that needs a new connection reports the same error by itself.
    async fn acquire(&self, deadline: Instant) -> Result<PoolConnection<DB>, ServerError> {
        let mut acquire = pin!(self.wait_for_connection());
        if *lock(&self.diagnosed_run) == Some(deadline) {
            return within(deadline, Stage::Pool, acquire).await?;
        }
        let mut login = pin!(self.log_in(deadline));
        let result = match timeout(DIAGNOSE_AFTER, &mut acquire).await {
            Ok(result) => result,
            Err(_elapsed) => match select(&mut acquire, &mut login).await {
                Either::Left((result, _)) => result,
                Either::Right((Err(error), _)) if *error.kind() != ErrorKind::Unreachable => {
                    return Err(error);
                }
                Either::Right((logged_in, _)) => {
                    let result = within(deadline, Stage::Pool, acquire).await;
                    return match result.unwrap_or_else(Err) {
                        Err(error) if is_pool_timeout(&error) => Err(quote(error, logged_in?)),
                        result => result,
                    };
                }
            },
        };
        match result {
            // A server that hangs also makes the pool time out.
            Err(error) if is_pool_timeout(&error) => Err(quote(error, login.await?)),
            result => result,
        }
    }

    async fn wait_for_connection(&self) -> Result<PoolConnection<DB>, ServerError> {
        let connection = self.pool.acquire().await;
        connection.map_err(|error| server_error(error, self.classify))
    }

    /// Logs in outside of the pool, sends a query, and disconnects. Succeeds if the server responds, and returns its
    /// rejection of the credentials, if any.
    async fn log_in(&self, deadline: Instant) -> Result<Option<ServerError>, ServerError> {
        let options = self.pool.connect_options();
        let login = async move {
            let mut connection = options.connect().await?;
            let response = connection.execute(raw_sql(PING)).await.map(drop);
            response.and(connection.close().await)
        };
        let classify = self.classify;
        let login = login.map(move |result| result.map_err(|error| server_error(error, classify)));
        let rejection = match finish_login(deadline, Box::pin(login)).await {
            Ok(()) => None,
            Err(error) if *error.kind() == ErrorKind::Credentials => Some(error),
            // The run stays undiagnosed, or its next query would report an unreachable host as a busy pool.
            Err(error) => return Err(error),
        };
        *lock(&self.diagnosed_run) = Some(deadline);
        Ok(rejection)
    }
}

#[async_trait]
impl<DB: Database> server::Pool for SharedPool<DB>
where
    for<'c> &'c mut DB::Connection: Executor<'c, Database = DB>,
{
    /// `sqlx` also counts the connections that it is opening.
    fn has_connections(&self) -> bool {
        self.pool.size() > 0
    }

    async fn ping(&self, timeout: Duration) -> Result<(), ServerError> {
        let connection = self.wait_for_connection().await?;
        let query = self.send(connection, PING, |_, _| (), |_| true);
        within(server::now() + timeout, Stage::Query, query).await?
    }

    /// [`SharedPool::acquire`] logs in by itself.
    fn login(&self) -> Option<Login> {
        None
    }
}

fn is_pool_timeout(error: &ServerError) -> bool {
    *error.kind() == ErrorKind::TimedOut(Stage::Pool)
}

/// Adds the server's rejection of a login to a `timeout` of the pool, because the next restart would fail with it.
fn quote(timeout: ServerError, rejection: Option<ServerError>) -> ServerError {
    match rejection {
        Some(rejection) => timeout.quoting(rejection),
        None => timeout,
    }
}

/// The first poll sends the logout, without which the server logs an aborted connection.
fn close<DB: Database>(connection: PoolConnection<DB>) {
    connection.detach().close().now_or_never();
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
