//! Distinguishes a full pool from a server that is down or hangs. Both leave a check without a
//! connection.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use futures_util::future::{Either, maybe_done, select};
use health_core::integration::catch_panic;
use tokio::sync::Notify;
use tokio::time::{sleep_until, timeout};

use crate::clock;
use crate::error::{ErrorKind, ServerError, Stage, within};
use crate::shared::QueryFuture;

const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// After this time without a connection, a pool may be retrying a refused one.
const RETRY_SUSPECTED_AFTER: Duration = Duration::from_millis(100);

/// Logs in outside of a pool, sends a query, and disconnects. A login alone would prove only that a
/// pooler is up.
pub type Login = QueryFuture<Result<(), ServerError>>;

/// A connection pool that a check shares with the service.
#[async_trait]
pub trait Pool: Send + Sync + 'static {
    /// Whether the pool has connections. Some pools also count those that they are opening.
    fn has_connections(&self) -> bool;

    /// Whether the pool can provide a connection without a wait or a login.
    fn has_idle_connection(&self) -> bool;

    /// Waits for a connection of the pool, and sends a trivial query. Closes the connection if the
    /// query has no response within `timeout`, or if the future is dropped during the query.
    async fn ping(&self, timeout: Duration) -> Result<(), ServerError>;

    /// Like [`ping`](Self::ping), with a query that fails if the connection has
    /// [lost its database](ServerError::is_lost_database). Only a server whose connections outlive
    /// their database needs it.
    async fn ping_database(&self, timeout: Duration) -> Result<(), ServerError> {
        self.ping(timeout).await
    }

    /// Returns a login outside of the pool. With `None`, a timeout of the pool means that the pool
    /// is full.
    fn login(&self) -> Option<Login>;

    /// Returns the state of a pool that retries a refused connection without reporting it.
    fn silent_retries(&self) -> Option<&SilentRetries> {
        None
    }
}

/// Watches a pool that retries a refused connection until its own timeout, and then reports only
/// that timeout, as sqlx does. Only a login outside of the pool finds the reason, so such a pool
/// needs that login even if it is empty.
#[derive(Debug, Default)]
pub struct SilentRetries {
    suspected: Notify,
    /// Whether the pool has provided a connection since a login was last refused.
    has_delivered: AtomicBool,
}

impl SilentRetries {
    /// Awaits a `connection` of the pool. Cancel safe.
    ///
    /// # Errors
    ///
    /// The error of the pool.
    pub async fn acquire<C, E>(
        &self,
        connection: impl Future<Output = Result<C, E>>,
    ) -> Result<C, E> {
        let mut connection = pin!(connection);
        let result = if let Ok(result) = timeout(RETRY_SUSPECTED_AFTER, &mut connection).await {
            result
        } else {
            self.suspected.notify_waiters();
            connection.await
        };
        result.inspect(|_| self.record_delivery())
    }

    fn record_delivery(&self) {
        self.has_delivered.store(true, Ordering::Relaxed);
    }

    /// Whether a run stops waiting for the pool because of this `login` error.
    ///
    /// The pool's open connections may still work while the server refuses new ones. So a run keeps
    /// waiting if the pool has provided a connection since the previous refusal. Otherwise the run
    /// fails as soon as its login is refused.
    fn ends_wait(&self, login: &ServerError) -> bool {
        use ErrorKind::{NotReady, Refused, TooManyConnections};
        matches!(login.kind(), NotReady | Refused | TooManyConnections)
            && !self.has_delivered.swap(false, Ordering::Relaxed)
    }
}

/// Why the queries of a run have failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The server responds, but the pool has no free connection. The pool or the server is at its
    /// connection limit.
    PoolFull(ServerError),
    /// The pool has no free connection, and the server rejects a new login.
    Rejected(ServerError, RejectedLogin),
    Other(ServerError),
}

/// The login that a server has rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RejectedLogin {
    /// The pool had room for another connection, and tried to open it.
    OfPool,
    /// The pool was full, so [`diagnose`] logged in outside of it.
    Outside,
}

/// Awaits the `queries` of a lag source, which end by `deadline`. Cancel safe.
///
/// # Errors
///
/// Returns the error of the queries, or that of a login outside of `pool` if it shows an outage.
pub async fn explain<T>(
    pool: Option<Arc<dyn Pool>>,
    deadline: Instant,
    queries: impl Future<Output = Result<T, ServerError>>,
) -> Result<T, ServerError> {
    let Some(pool) = pool else {
        return queries.await;
    };
    let result = diagnose(pool.as_ref(), deadline, queries).await;
    result.map_err(|failure| match failure {
        // The open connections still work, so the error is not permanent.
        Failure::Rejected(error, RejectedLogin::Outside) => {
            ServerError::new(ErrorKind::TimedOut(Stage::Pool)).quoting(error)
        }
        Failure::PoolFull(error) | Failure::Rejected(error, _) | Failure::Other(error) => error,
    })
}

/// Awaits the `queries` of a run, which end by `deadline`, and finds out whether a failure is due
/// to a full pool.
///
/// Logs in at most once: when the queries are [late](until_late), or when the pool times out. The
/// login gets the rest of the time, because the load that fills a pool also slows a login down.
/// A failed login is ignored if the queries succeed. Cancel safe.
pub(crate) async fn diagnose<T>(
    pool: &dyn Pool,
    deadline: Instant,
    queries: impl Future<Output = Result<T, ServerError>>,
) -> Result<T, Failure> {
    let retries = pool.silent_retries();
    let mut login = pin!(maybe_done(async {
        Some(finish_login(deadline, pool.login()?).await)
    }));
    let until_outage = async {
        until_late(pool, deadline).await;
        login.as_mut().await;
        let result = login.as_mut().output_mut();
        match (retries, result) {
            (Some(retries), Some(Some(Err(error)))) if retries.ends_wait(error) => {}
            _ => pending().await,
        }
    };

    let error = match select(Box::pin(queries), pin!(until_outage)).await {
        Either::Left((Ok(response), _)) => {
            retries.inspect(|retries| retries.record_delivery());
            return Ok(response);
        }
        Either::Left((Err(error), _)) => error,
        Either::Right(_) => ServerError::new(ErrorKind::TimedOut(Stage::Pool)),
    };

    let needs_login = match error.kind() {
        ErrorKind::TimedOut(Stage::Pool) => retries.is_some() || pool.has_connections(),
        // If the pool's login has timed out by itself, ours would time out too. But the deadline
        // may have cut short a login that had only just begun.
        ErrorKind::TimedOut(Stage::Connect) => clock::now() >= deadline && pool.has_connections(),
        _ => false,
    };
    let login = if needs_login {
        login.as_mut().await;
        login.take_output().flatten()
    } else {
        None
    };
    Err(classify(error, login, pool.has_connections()))
}

/// Waits until the pool may be retrying silently, or until a fifth of the time has passed on a pool
/// that has connections.
async fn until_late(pool: &dyn Pool, deadline: Instant) {
    if let Some(retries) = pool.silent_retries() {
        return retries.suspected.notified().await;
    }
    let start = clock::now();
    sleep_until((start + deadline.saturating_duration_since(start) / 5).into()).await;
    if !pool.has_connections() {
        pending::<()>().await;
    }
}

/// Judges the `error` of the queries by the result of the `login`, if there was one.
fn classify(
    error: ServerError,
    login: Option<Result<(), ServerError>>,
    has_connections: bool,
) -> Failure {
    let (error, login) = match login {
        Some(Ok(())) => (
            ServerError::new(ErrorKind::TimedOut(Stage::Pool)),
            RejectedLogin::Outside,
        ),
        Some(Err(error)) => (error.of_login(), RejectedLogin::Outside),
        None => (error, RejectedLogin::OfPool),
    };
    match error.kind() {
        _ if !has_connections => Failure::Other(error),
        ErrorKind::TimedOut(Stage::Pool) | ErrorKind::TooManyConnections => {
            Failure::PoolFull(error)
        }
        _ if error.is_rejected_login() => Failure::Rejected(error, login),
        _ => Failure::Other(error),
    }
}

/// Runs `login` until `deadline`, for at most 10 s, even if the caller is dropped.
///
/// Servers log an abandoned handshake, and MySQL blocks a host after too many of them.
///
/// # Errors
///
/// The login fails, panics or times out.
async fn finish_login(deadline: Instant, login: Login) -> Result<(), ServerError> {
    let deadline = deadline.min(clock::now() + LOGIN_TIMEOUT);
    #[allow(clippy::disallowed_methods, reason = "the deadline ends the task")]
    let task = tokio::spawn(catch_panic(move || within(deadline, Stage::Connect, login)));
    match task.await {
        Ok(Ok(result)) => result?,
        Ok(Err(panic)) => Err(ServerError::new(ErrorKind::Other)
            .quoting("the login panicked")
            .with_error(panic)),
        Err(error) => Err(ServerError::new(ErrorKind::Other).with_error(error)),
    }
}

#[cfg(test)]
mod tests {
    use health_core::integration::is_isolated;
    use tokio::time::sleep;

    use super::*;

    /// A pool whose server does what the text says.
    struct Server(&'static str);

    #[async_trait]
    impl Pool for Server {
        fn has_connections(&self) -> bool {
            self.0 != "has an empty pool"
        }

        fn has_idle_connection(&self) -> bool {
            false
        }

        async fn ping(&self, _: Duration) -> Result<(), ServerError> {
            pending().await
        }

        fn login(&self) -> Option<Login> {
            let server = self.0;
            let login = async move {
                match server {
                    "responds" => Ok(()),
                    "is slow" => {
                        sleep(Duration::from_secs(4)).await;
                        Ok(())
                    }
                    "is full" => Err(ServerError::new(ErrorKind::TooManyConnections)),
                    "has a new password" => Err(ServerError::new(ErrorKind::Credentials)),
                    "has an expired certificate" => Err(ServerError::new(ErrorKind::Tls)),
                    "is down" => Err(ServerError::new(ErrorKind::Refused)),
                    _ => pending().await,
                }
            };
            (server != "has no login").then(|| Box::pin(login) as Login)
        }
    }

    /// The login panics only where `on_panic` ignores that.
    #[tokio::test]
    async fn a_panic_in_a_login_does_not_count_for_on_panic() {
        let login = async {
            assert!(!is_isolated(), "the log is broken");
            Ok(())
        };
        let deadline = clock::now() + LOGIN_TIMEOUT;
        let error = finish_login(deadline, Box::pin(login)).await.unwrap_err();
        assert!(error.to_string().ends_with("the login panicked"), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_pool_is_full_only_if_it_has_connections_and_the_server_responds() {
        use ErrorKind::{Credentials, Refused, TimedOut, Tls, TooManyConnections as Limit};
        use Stage::{Connect, Pool, Query};

        // The queries fail after some seconds. The deadline is at 6 s. With `None`, the pool's
        // progress decides.
        for (seconds, error, server, expected, ends_at) in [
            (6, TimedOut(Pool), "responds", None, 6),
            (0, TimedOut(Pool), "responds", None, 0),
            (6, TimedOut(Pool), "is slow", None, 6),
            (1, TimedOut(Pool), "is slow", None, 5),
            (6, TimedOut(Pool), "is full", None, 6),
            (0, Limit, "is full", None, 0),
            (6, TimedOut(Pool), "has a new password", None, 6),
            (0, Credentials, "has a new password", None, 0),
            (0, Credentials, "has an empty pool", Some(Credentials), 0),
            (6, TimedOut(Pool), "has an expired certificate", None, 6),
            (0, Tls, "has an expired certificate", None, 0),
            (6, TimedOut(Connect), "responds", None, 6),
            (6, TimedOut(Pool), "has no login", None, 6),
            (
                6,
                TimedOut(Connect),
                "has no login",
                Some(TimedOut(Connect)),
                6,
            ),
            (0, Limit, "has an empty pool", Some(Limit), 0),
            (
                6,
                TimedOut(Pool),
                "has an empty pool",
                Some(TimedOut(Pool)),
                6,
            ),
            (6, TimedOut(Pool), "is down", Some(Refused), 6),
            (6, TimedOut(Pool), "hangs", Some(TimedOut(Connect)), 6),
            (1, TimedOut(Pool), "hangs", Some(TimedOut(Connect)), 6),
            (1, TimedOut(Connect), "hangs", Some(TimedOut(Connect)), 1),
            (6, TimedOut(Query), "responds", Some(TimedOut(Query)), 6),
        ] {
            let start = clock::now();
            let queries = async {
                sleep(Duration::from_secs(seconds)).await;
                Err::<(), _>(ServerError::new(error.clone()))
            };
            let deadline = start + Duration::from_secs(6);

            let found = match diagnose(&Server(server), deadline, queries)
                .await
                .unwrap_err()
            {
                Failure::PoolFull(_) | Failure::Rejected(..) => None,
                Failure::Other(error) => Some(error.kind().clone()),
            };
            let elapsed = (clock::now() - start).as_secs();
            assert_eq!((found, elapsed), (expected, ends_at), "{error:?} {server}");
        }
    }
}
