//! Logs in outside of a pool, to find out whether its server responds.

use std::fmt;
use std::future::pending;
use std::pin::pin;
use std::time::{Duration, Instant};

use futures_util::future::select;
use tokio::time::sleep_until;

use crate::clock;
use crate::error::{ServerError, Stage, within};
use crate::in_flight::InFlight;
use crate::shared::QueryFuture;

const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// A login outside of a pool, and then a query. A login alone would prove only that a pooler is up.
pub struct SeparateLogin(QueryFuture<Result<FirstQuery, ServerError>>);

type FirstQuery = QueryFuture<Result<(), ServerError>>;

impl SeparateLogin {
    /// Logs in with `connect`, and passes the connection to `query`, which also closes it.
    pub fn new<C, F>(
        connect: impl Future<Output = Result<C, ServerError>> + Send + 'static,
        query: impl FnOnce(C) -> F + Send + 'static,
    ) -> Self
    where
        F: Future<Output = Result<(), ServerError>> + Send + 'static,
    {
        Self(Box::pin(async {
            Ok(Box::pin(query(connect.await?)) as FirstQuery)
        }))
    }

    /// Succeeds if the query gets a response, or if the login is only slow: the server has still
    /// responded in the second half of the time. Runs until `deadline`, for at most 10 s, even if
    /// the caller is dropped: servers log an abandoned handshake, and MySQL blocks a host after too
    /// many of them.
    ///
    /// `PgBouncer` queues the first query after its server has died, and reports the outage only to
    /// later ones. So if the query waits for half of its time, the `second` login is tried too.
    pub(crate) async fn run(
        self,
        deadline: Instant,
        second: Option<Self>,
    ) -> Result<(), ServerError> {
        let start = clock::now();
        let deadline = deadline.min(start + LOGIN_TIMEOUT);
        let login = async move {
            let query = within(deadline, Stage::Connect, self.0).await??;
            let outage = pin!(find_outage(
                second,
                clock::before(clock::now(), deadline, 2)
            ));
            let response = within(deadline, Stage::FirstQuery, select(query, outage)).await?;
            response.factor_first().0
        };

        let half = deadline.saturating_duration_since(start) / 2;
        match InFlight::detached(login).await? {
            Err(error) if error.silence.is_some_and(|silence| silence < half) => Ok(()),
            result => result,
        }
    }
}

/// Starts `login` at the given time, and completes only if its query fails.
async fn find_outage(login: Option<SeparateLogin>, start: Instant) -> Result<(), ServerError> {
    sleep_until(start.into()).await;
    if let Some(login) = login
        && let Ok(query) = login.0.await
    {
        query.await?;
    }
    pending().await
}

impl fmt::Debug for SeparateLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SeparateLogin").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use health_core::integration::util::is_isolated;

    use super::*;
    use crate::ErrorKind;

    /// The login panics only where `on_panic` ignores that.
    #[tokio::test]
    async fn a_panic_in_a_login_does_not_count_for_on_panic() {
        let connect = async {
            assert!(!is_isolated(), "the log is broken");
            Ok(())
        };
        let login = SeparateLogin::new(connect, async |()| Ok(()));
        let error = login.run(clock::now() + LOGIN_TIMEOUT, None).await;
        let error = error.unwrap_err();
        assert!(error.to_string().ends_with("the call panicked"), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_query_of_a_second_login_shows_an_outage_behind_a_queue() {
        use ErrorKind::{TimedOut, TooManyConnections, Unreachable};
        const QUEUED: ErrorKind = TimedOut(Stage::FirstQuery);
        for (login, query, expected) in [
            (Ok(()), Err(Unreachable), Unreachable),
            (Ok(()), Ok(()), QUEUED),
            (Err(TooManyConnections), Ok(()), QUEUED),
        ] {
            let first = SeparateLogin::new(async { Ok(()) }, |()| pending());
            let second =
                SeparateLogin::new(async { login.map_err(ServerError::new) }, |()| async {
                    query.map_err(ServerError::new)
                });

            let result = first.run(clock::now() + LOGIN_TIMEOUT, Some(second)).await;
            assert_eq!(*result.unwrap_err().kind(), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_login_that_runs_out_of_time_passes_only_while_the_server_responds() {
        // The login has 10 s, and gets a response in each of the first seconds.
        for (responses, completes, expected) in [
            (4, false, Err(ErrorKind::TimedOut(Stage::Connect))),
            (4, true, Err(ErrorKind::TimedOut(Stage::FirstQuery))),
            (6, false, Ok(())),
            (6, true, Ok(())),
        ] {
            let connect = async move {
                for _ in 0..responses {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
                if completes { Ok(()) } else { pending().await }
            };

            let login = SeparateLogin::new(connect, |()| pending());
            let result = login.run(clock::now() + LOGIN_TIMEOUT, None).await;
            assert_eq!(result.map_err(|error| error.kind().clone()), expected);
        }
    }
}
