//! Distinguishes a full pool from a server that is down or hangs. Both leave a check without a
//! connection.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use futures_util::future::{Either, maybe_done, select};
use tokio::sync::Notify;
use tokio::time::{sleep_until, timeout};

use crate::clock;
use crate::error::{ErrorKind, ServerError, Stage};
use crate::meaning::AtLogin;
use crate::separate_login::SeparateLogin;

const POOL_TIMEOUT: ErrorKind = ErrorKind::TimedOut(Stage::Pool);
/// After this time without a connection, a pool may be retrying a refused one.
const RETRY_SUSPECTED_AFTER: Duration = Duration::from_millis(100);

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
    fn login(&self) -> Option<SeparateLogin>;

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
        matches!(login.kind().at_login(), AtLogin::Outage | AtLogin::Limit)
            && !self.has_delivered.swap(false, Ordering::Relaxed)
    }
}

/// Why the queries of a run have failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    /// The server responds, but the pool has no free connection. The pool or the server is at its
    /// connection limit.
    PoolFull,
    /// The pool has no free connection but room for another, and the server rejects that login.
    RejectedInPool,
    /// The pool is full, and the server rejects the separate login.
    RejectedOutside,
    /// Logins complete, but queries wait. A pooler is up, and its server is either busy or silent.
    Queued,
    Outage,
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
    // A queue and a dead server both fail the poll, so one login is enough.
    let result = diagnose(pool.as_ref(), deadline, true, queries).await;
    result.map_err(|(error, finding)| match finding {
        // The open connections still work, so the error is not permanent.
        Finding::RejectedOutside => ServerError::new(POOL_TIMEOUT).quoting(error),
        _ => error,
    })
}

/// Awaits the `queries` of a run, which end by `deadline`, and finds out whether a failure is due
/// to a full pool.
///
/// Logs in when the queries are [late](until_late), or when the pool times out. The login gets the
/// rest of the time, because the load that fills a pool also slows a login down. A failed login is
/// ignored if the queries succeed. `is_queued` says that an earlier run has found the queue of a
/// pooler. Cancel safe.
#[allow(clippy::result_large_err, reason = "a run fails at most once")]
pub(crate) async fn diagnose<T>(
    pool: &dyn Pool,
    deadline: Instant,
    is_queued: bool,
    queries: impl Future<Output = Result<T, ServerError>>,
) -> Result<T, (ServerError, Finding)> {
    let retries = pool.silent_retries();
    let mut login = pin!(maybe_done(async {
        let second = pool.login().filter(|_| !is_queued);
        Some(pool.login()?.run(deadline, second).await)
    }));
    let mut has_started_login = false;
    let until_outage = async {
        until_late(pool, deadline).await;
        has_started_login = true;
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
        Either::Right(_) => ServerError::new(POOL_TIMEOUT),
    };

    let needs_login = match error.kind() {
        // A login that began now would be cut short at once.
        _ if clock::now() >= deadline && !has_started_login => false,
        ErrorKind::TimedOut(Stage::Pool) => retries.is_some() || pool.has_connections(),
        // If the pool's login has timed out by itself, ours would time out too. But the deadline
        // may have cut short a login that had only just begun.
        ErrorKind::TimedOut(Stage::Connect) => clock::now() >= deadline && pool.has_connections(),
        ErrorKind::TimedOut(Stage::Query) => clock::now() >= deadline,
        _ => false,
    };
    let login = if needs_login {
        login.as_mut().await;
        login.take_output().flatten()
    } else {
        None
    };
    Err(classify(error, login, pool.has_connections(), is_queued))
}

/// Waits until the pool may be retrying silently, or until a fifth of the time has passed on a pool
/// that has connections.
async fn until_late(pool: &dyn Pool, deadline: Instant) {
    let start = clock::now();
    let late = sleep_until((start + deadline.saturating_duration_since(start) / 5).into());
    if let Some(retries) = pool.silent_retries() {
        select(pin!(retries.suspected.notified()), pin!(late)).await;
        return;
    }
    late.await;
    if !pool.has_connections() {
        pending::<()>().await;
    }
}

/// Judges the `error` of the queries by the result of the `login`, if there was one.
fn classify(
    error: ServerError,
    login: Option<Result<(), ServerError>>,
    has_connections: bool,
    is_queued: bool,
) -> (ServerError, Finding) {
    let has_sent_query = *error.kind() == ErrorKind::TimedOut(Stage::Query);
    let is_at_limit = |login: &ServerError| login.kind().at_login() == AtLogin::Limit;
    let (error, rejected) = match login {
        Some(Err(login)) if login.is_queued() => return (login, Finding::Queued),
        Some(Err(login)) if has_sent_query && is_queued && is_at_limit(&login) => {
            return (error, Finding::Queued);
        }
        _ if has_sent_query => return (error, Finding::Outage),
        Some(Ok(())) => (ServerError::new(POOL_TIMEOUT), Finding::RejectedOutside),
        Some(Err(login)) => (login.of_login(), Finding::RejectedOutside),
        None => (error, Finding::RejectedInPool),
    };
    let finding = match error.kind() {
        _ if !has_connections => Finding::Outage,
        &POOL_TIMEOUT | ErrorKind::TooManyConnections => Finding::PoolFull,
        _ if error.is_rejected_login() => rejected,
        _ => Finding::Outage,
    };
    (error, finding)
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;
    use crate::error::within;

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

        fn login(&self) -> Option<SeparateLogin> {
            let server = self.0;
            let login = async move {
                match server {
                    "responds" | "queues" => Ok(()),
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
            let query = move |()| async move {
                if server == "queues" {
                    pending::<()>().await;
                }
                Ok(())
            };
            (server != "has no login").then(|| SeparateLogin::new(login, query))
        }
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

            let found = match diagnose(&Server(server), deadline, false, queries)
                .await
                .unwrap_err()
            {
                (error, Finding::Outage | Finding::Queued) => Some(error.kind().clone()),
                _ => None,
            };
            let elapsed = (clock::now() - start).as_secs();
            assert_eq!((found, elapsed), (expected, ends_at), "{error:?} {server}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn queries_are_queued_only_if_that_of_a_new_login_waits_too() {
        // The run's last step begins after some seconds, and times out at 6 s.
        for (seconds, stage, server, is_queued) in [
            (0, Stage::Pool, "queues", true),
            (0, Stage::Connect, "queues", true),
            (0, Stage::Query, "queues", true),
            (4, Stage::Query, "responds", false),
            (0, Stage::Query, "hangs", false),
            (0, Stage::Pool, "hangs", false),
            (0, Stage::Query, "is down", false),
            (0, Stage::Query, "has a new password", false),
            (0, Stage::Query, "has an empty pool", false),
        ] {
            let deadline = clock::now() + Duration::from_secs(6);
            let queries = async {
                sleep(Duration::from_secs(seconds)).await;
                within(deadline, stage, pending::<()>()).await
            };

            let failure = diagnose(&Server(server), deadline, false, queries).await;
            let found = matches!(failure, Err((_, Finding::Queued)));
            assert_eq!(found, is_queued, "{seconds} {stage:?} {server}");
        }
    }

    #[test]
    fn only_a_limit_of_clients_continues_a_queue_that_an_earlier_run_has_found() {
        use ErrorKind::{Refused, TimedOut, TooManyConnections};
        for (login, is_queued, expected) in [
            (TooManyConnections, true, Finding::Queued),
            (TooManyConnections, false, Finding::Outage),
            (TimedOut(Stage::Connect), true, Finding::Outage),
            (Refused, true, Finding::Outage),
        ] {
            let error = ServerError::new(TimedOut(Stage::Query));
            let login = Some(Err(ServerError::new(login)));
            assert_eq!(classify(error, login, true, is_queued).1, expected);
        }
    }
}
