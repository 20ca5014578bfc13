//! Queries through a pool. Compiled once for each version of `sqlx`.

use std::io::ErrorKind::{InvalidData, NotFound};
use std::pin::pin;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::{Either, select};
use health_checks::server::{
    self, ErrorKind, Login, ServerError, Stage, finish_login, timed, with_connection, within,
};
use health_core::async_trait;
use health_core::integration::lock;
use tokio::time::sleep;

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
    /// The deadline of the last run that logged in outside of the pool. All queries of a run have
    /// the same deadline.
    diagnosed_run: Mutex<Option<Instant>>,
    is_login_disabled: AtomicBool,
    /// Whether the pool has provided a connection since a login was last refused.
    has_delivered: AtomicBool,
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
            is_login_disabled: AtomicBool::new(false),
            has_delivered: AtomicBool::new(false),
        }
    }

    /// Sends `sql` on a connection from the pool. `parse` converts the rows and the latency in
    /// milliseconds.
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

    /// Acquires a connection.
    ///
    /// While the server refuses connections, the pool retries until its `acquire_timeout`, and then
    /// reports only a timeout. So if no connection is available after 100 ms, a login outside of
    /// the pool finds the reason.
    ///
    /// **As long as the pool delivers in time, a failed login decides nothing**, because the pool's
    /// open connections may outlive whatever stops a new one. The login only explains a timeout, or
    /// shortens the wait in an outage.
    async fn acquire(&self, deadline: Instant) -> Result<PoolConnection<DB>, ServerError> {
        let connection = async { within(deadline, Stage::Pool, self.wait_for_connection()).await? };
        if !self.needs_login(deadline) {
            return connection.await;
        }
        let login = async {
            sleep(DIAGNOSE_AFTER).await;
            self.log_in(deadline).await
        };
        match select(pin!(connection), pin!(login)).await {
            Either::Left((Err(error), login)) if is_pool_timeout(&error) => {
                Err(explain(error, login.await))
            }
            Either::Left((connection, _)) => connection,
            // The pool would hide this outage, so only the first query waits for it.
            Either::Right((Err(error), _)) if is_refusal(&error) && !self.take_has_delivered() => {
                Err(error)
            }
            Either::Right((login, connection)) => {
                connection.await.map_err(|error| explain(error, login))
            }
        }
    }

    async fn wait_for_connection(&self) -> Result<PoolConnection<DB>, ServerError> {
        let connection = self.pool.acquire().await;
        let connection = connection.map_err(|error| server_error(error, self.classify))?;
        self.has_delivered.store(true, Ordering::Relaxed);
        Ok(connection)
    }

    /// Whether a query of the run with this `deadline` should look for the reason of a wait.
    fn needs_login(&self, deadline: Instant) -> bool {
        !self.is_login_disabled.load(Ordering::Relaxed)
            && *lock(&self.diagnosed_run) != Some(deadline)
    }

    /// Returns whether the pool has delivered since the last call. After one wait in vain, later
    /// ones therefore end at the refusal, until the pool delivers before it.
    fn take_has_delivered(&self) -> bool {
        self.has_delivered.swap(false, Ordering::Relaxed)
    }

    /// Logs in outside of the pool, sends a query, and disconnects. The connection does not count
    /// as one of the pool's `max_connections`.
    async fn log_in(&self, deadline: Instant) -> Result<(), ServerError> {
        let options = self.pool.connect_options();
        let login = async move {
            let mut connection = options.connect().await?;
            let response = connection.execute(raw_sql(PING)).await.map(drop);
            response.and(connection.close().await)
        };
        let classify = self.classify;
        let login = login.map(move |result| result.map_err(|error| server_error(error, classify)));
        let result = finish_login(deadline, Box::pin(login)).await;
        // After any other error the run's next query logs in again, or it would report an outage as
        // a busy pool.
        if result.as_ref().err().is_none_or(is_rejected_login) {
            *lock(&self.diagnosed_run) = Some(deadline);
        }
        result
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

    fn disable_login(&self) {
        self.is_login_disabled.store(true, Ordering::Relaxed);
    }
}

fn is_pool_timeout(error: &ServerError) -> bool {
    *error.kind() == ErrorKind::TimedOut(Stage::Pool)
}

/// Whether a pool that needs a new connection retries after this error. It reports all others by
/// itself.
fn is_refusal(error: &ServerError) -> bool {
    use ErrorKind::{NotReady, Refused, TooManyConnections};
    matches!(error.kind(), NotReady | Refused | TooManyConnections)
}

fn is_rejected_login(error: &ServerError) -> bool {
    error.kind().is_rejected_login()
}

/// Explains a timeout of the pool by the result of a `login`. It stays a timeout only if the server
/// has responded.
fn explain(error: ServerError, login: Result<(), ServerError>) -> ServerError {
    match login {
        _ if !is_pool_timeout(&error) => error,
        Ok(()) => error,
        // The open connections still work, but the next restart would fail with this rejection.
        Err(rejection) if is_rejected_login(&rejection) => error.quoting(rejection),
        Err(outage) => outage,
    }
}

/// The first poll sends the logout, without which the server logs an aborted connection.
fn close<DB: Database>(connection: PoolConnection<DB>) {
    connection.detach().close().now_or_never();
}

/// Converts an sqlx error.
pub fn server_error(error: Error, classify: Classify) -> ServerError {
    match error {
        Error::Database(error) => {
            ServerError::new(classify(error.as_ref())).quoting(error.message())
        }
        Error::Io(error) if error.kind() == NotFound => {
            ServerError::new(MISSING_FILE).quoting(error)
        }
        // This is how rustls reports an error. A malformed response is an `Error::Protocol`.
        Error::Io(error) if error.kind() == InvalidData => {
            ServerError::new(ErrorKind::Tls).quoting(error)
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

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    /// A service that only uses sqlx does not build the code that recognizes the errors of rustls.
    #[test]
    fn an_error_of_rustls_is_recognized_by_its_kind() {
        for (kind, expected) in [
            (InvalidData, ErrorKind::Tls),
            (io::ErrorKind::ConnectionReset, ErrorKind::Ended),
        ] {
            let error = server_error(Error::Io(kind.into()), |_| ErrorKind::Other);
            assert_eq!(*error.kind(), expected);
        }
    }
}
