//! Distinguishes a busy pool from a server that is down or hangs. Both leave a check without a connection.

use std::pin::pin;
use std::time::{Duration, Instant};

use futures_util::future::{Either, maybe_done, select};
use tokio::time::sleep_until;

use super::connection::QueryFuture;
use super::error::{ErrorKind, ServerError, Stage, within};
use crate::clock;

const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Logs in outside of a pool, sends a query, and disconnects. A login alone would prove only that a pooler is up.
pub type Ping = QueryFuture<Result<(), ServerError>>;

/// Awaits the `queries` of a check, which end by `deadline`. If they get no connection although the server
/// responds, the error is [`ErrorKind::PoolBusy`].
///
/// `ping` returns `None` unless the queries use a pool that has open connections. At most one ping is sent: when a
/// fifth of the time has passed, or when the pool times out. It gets the rest of the time, because the load that fills
/// a pool also slows a login down. Cancel safe.
///
/// # Errors
///
/// The error of the queries, or that of the ping if it explains more.
pub async fn diagnose_pool<T>(
    deadline: Instant,
    queries: impl Future<Output = Result<T, ServerError>>,
    ping: impl Fn() -> Option<Ping>,
) -> Result<T, ServerError> {
    let mut response = pin!(maybe_done(async {
        Some(finish_login(deadline, ping()?).await)
    }));
    let start = clock::instant();
    let late = start + deadline.saturating_duration_since(start) / 5;
    let ping_when_late = async {
        sleep_until(late.into()).await;
        response.as_mut().await;
    };
    let result = match select(Box::pin(queries), pin!(ping_when_late)).await {
        Either::Left((result, _)) => result,
        Either::Right(((), queries)) => queries.await,
    };
    let Err(error) = result else { return result };
    match error.kind() {
        _ if ping().is_none() => return Err(error),
        ErrorKind::TooManyConnections => return Err(error.into_busy()),
        ErrorKind::TimedOut(Stage::Pool) => {}
        // A new login would time out too. But the deadline may have cut short a login that had only just begun.
        ErrorKind::TimedOut(Stage::Connect) if clock::instant() >= deadline => {}
        _ => return Err(error),
    }
    response.as_mut().await;
    Err(match response.take_output().flatten() {
        Some(Ok(())) => ServerError::new(ErrorKind::PoolBusy),
        Some(Err(full)) if *full.kind() == ErrorKind::TooManyConnections => full.into_busy(),
        Some(Err(outage)) => outage,
        None => error,
    })
}

/// Runs `login` until `deadline`, for at most 10 s, even if the caller is dropped.
///
/// Servers log an abandoned handshake, and MySQL blocks a host after too many of them.
///
/// # Errors
///
/// The login fails, panics or times out.
pub async fn finish_login(deadline: Instant, login: Ping) -> Result<(), ServerError> {
    let deadline = deadline.min(clock::instant() + LOGIN_TIMEOUT);
    #[allow(clippy::disallowed_methods, reason = "the deadline ends the task")]
    let task = tokio::spawn(within(deadline, Stage::Connect, login));
    task.await
        .map_err(|error| ServerError::new(ErrorKind::Other).with_error(error))??
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_pool_is_busy_only_if_it_has_connections_and_the_server_responds() {
        use ErrorKind::{PoolBusy, Refused, TimedOut, TooManyConnections};
        use Stage::{Connect, Pool, Query};
        // The queries fail after some seconds. The deadline is at 6 s.
        for (seconds, error, server, expected, ends_at) in [
            (6, TimedOut(Pool), "responds", PoolBusy, 6),
            (0, TimedOut(Pool), "responds", PoolBusy, 0),
            (6, TimedOut(Pool), "is slow", PoolBusy, 6),
            (1, TimedOut(Pool), "is slow", PoolBusy, 5),
            (6, TimedOut(Pool), "is full", PoolBusy, 6),
            (0, TooManyConnections, "is full", PoolBusy, 0),
            (6, TimedOut(Connect), "responds", PoolBusy, 6),
            (0, TooManyConnections, "no pool", TooManyConnections, 0),
            (6, TimedOut(Pool), "no pool", TimedOut(Pool), 6),
            (6, TimedOut(Pool), "is down", Refused, 6),
            (6, TimedOut(Pool), "hangs", TimedOut(Connect), 6),
            (1, TimedOut(Pool), "hangs", TimedOut(Connect), 6),
            (1, TimedOut(Connect), "hangs", TimedOut(Connect), 1),
            (6, TimedOut(Query), "responds", TimedOut(Query), 6),
        ] {
            let start = clock::instant();
            let queries = async {
                sleep(Duration::from_secs(seconds)).await;
                Err::<(), _>(ServerError::new(error.clone()))
            };
            let response = move || async move {
                match server {
                    "responds" => Ok(()),
                    "is slow" => {
                        sleep(Duration::from_secs(4)).await;
                        Ok(())
                    }
                    "is full" => Err(ServerError::new(TooManyConnections)),
                    "is down" => Err(ServerError::new(Refused)),
                    _ => pending().await,
                }
            };
            let ping = || (server != "no pool").then(|| Box::pin(response()) as Ping);
            let result = diagnose_pool(start + Duration::from_secs(6), queries, ping).await;
            let found = (result.unwrap_err(), (clock::instant() - start).as_secs());
            let found = (found.0.kind(), found.1);
            assert_eq!(found, (&expected, ends_at), "{error:?} {server}");
        }
    }
}
