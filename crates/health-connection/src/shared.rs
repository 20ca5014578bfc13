//! Connections that a check shares with the service.

use std::mem::DropGuard;
use std::pin::Pin;
use std::time::{Duration, Instant};

use crate::clock;
use crate::error::{ServerError, Stage, within};
use crate::in_flight::InFlight;

/// How long a query may take if it outlives its run.
const LATE_QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs `query` on a connection for which the caller has waited since `start`. The argument of
/// `query` is the time at which it closes a connection that has not responded.
///
/// If the wait has taken more than half of the time, `deadline` could cut the query short, and close
/// a connection that works. On a slow link, each run would then log in and run out of time. So that
/// query continues in a task.
///
/// # Errors
///
/// The error of `query`. If such a late query misses `deadline`, the pool counts as full.
pub async fn query_after_wait<T, F>(
    start: Instant,
    deadline: Instant,
    query: impl FnOnce(Instant) -> F,
) -> Result<T, ServerError>
where
    T: Send + 'static,
    F: Future<Output = Result<T, ServerError>> + Send + 'static,
{
    let now = clock::now();
    if now <= clock::before(start, deadline, 2) {
        return query(deadline).await;
    }

    let query = query(deadline.max(now + LATE_QUERY_TIMEOUT));
    within(deadline, Stage::Pool, InFlight::detached(query)).await??
}

/// Runs `query` on a connection of a pool, and returns the connection to the pool if `keep` accepts
/// the response.
///
/// Without a response, as at `deadline` or if the future is dropped, `close` removes the connection
/// from the pool. Otherwise the next user of the connection could read the late response.
///
/// # Errors
///
/// `query` fails, or `deadline` passes.
pub async fn with_connection<C, T>(
    connection: C,
    close: fn(C),
    deadline: Instant,
    query: impl AsyncFnOnce(&mut C) -> Result<T, ServerError>,
    keep: impl FnOnce(&Result<T, ServerError>) -> bool,
) -> Result<T, ServerError> {
    let mut connection = DropGuard::new(connection, close);
    let response = within(deadline, Stage::Query, query(&mut connection)).await?;
    if keep(&response) {
        drop(DropGuard::dismiss(connection));
    }
    response
}

/// A query that owns everything it needs, such as its connection.
pub type QueryFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::mpsc::{Sender, channel};

    use tokio::time::{sleep, timeout};

    use super::*;

    /// Records whether it was returned or closed.
    struct Connection(Sender<&'static str>);

    impl Drop for Connection {
        fn drop(&mut self) {
            let _ = self.0.send("dropped");
        }
    }

    fn close(connection: Connection) {
        let _ = connection.0.send("closed");
        drop(connection);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_is_returned_after_an_answer_and_closed_without_one() {
        let (events, received) = channel();
        let connection = || Connection(events.clone());
        let deadline = clock::now() + Duration::from_secs(2);
        let answer = with_connection(connection(), close, deadline, async |_| Ok(7), |_| true);
        assert_eq!(answer.await.unwrap(), 7);
        assert_eq!(received.try_iter().collect::<Vec<_>>(), ["dropped"]);

        let hang = async |_: &mut Connection| pending::<Result<(), _>>().await;
        let hangs = with_connection(connection(), close, deadline, hang, |_| true);
        let late = timeout(Duration::from_secs(1), hangs).await;
        assert!(late.is_err());
        assert_eq!(
            received.try_iter().collect::<Vec<_>>(),
            ["closed", "dropped"]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_query_outlives_its_run_and_keeps_its_connection() {
        use crate::ErrorKind::TimedOut;
        // The deadline is at 50 s.
        for (wait, latency, expected, first_event) in [
            (24, 1, Ok(()), "dropped"),
            (24, 27, Err(TimedOut(Stage::Query)), "closed"),
            (26, 27, Err(TimedOut(Stage::Pool)), "closed"),
            (47, 4, Err(TimedOut(Stage::Pool)), "dropped"),
            (48, 1, Ok(()), "dropped"),
            (48, 6, Err(TimedOut(Stage::Pool)), "closed"),
        ] {
            let (events, received) = channel();
            let respond = async move |_: &mut Connection| {
                sleep(Duration::from_secs(latency)).await;
                Ok(())
            };
            let query = |end| with_connection(Connection(events), close, end, respond, |_| true);
            let start = clock::now();
            sleep(Duration::from_secs(wait)).await;

            let deadline = start + Duration::from_secs(50);
            let result = query_after_wait(start, deadline, query).await;
            assert_eq!(result.map_err(|error| error.kind().clone()), expected);
            assert!(clock::now() <= deadline);

            sleep(LATE_QUERY_TIMEOUT).await;
            assert_eq!(received.try_recv(), Ok(first_event), "{wait} {latency}");
        }
    }
}
