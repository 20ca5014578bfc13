//! A login that outlives the call which started it.
//!
//! On a slow link, a login may take longer than a call. If each call started over, none would ever
//! get a connection.

use std::future::pending;
use std::pin::pin;
use std::time::{Duration, Instant};

use futures_util::future::select;
use tokio::sync::watch;

use crate::clock;
use crate::error::ServerError;
use crate::in_flight::InFlight;
use crate::responses::{count_as_response, on_reported_response, on_response};

/// At most one login, in a task. Dropping it aborts the login, or closes the connection.
#[derive(Debug)]
pub struct Login<C> {
    task: InFlight<Result<C, ServerError>>,
    /// When the login started, and when it had its last response.
    times: Option<(Instant, watch::Receiver<Instant>)>,
}

impl<C: Send + 'static> Login<C> {
    /// Returns the result of the login of a cancelled call, unless that login hangs. It does once
    /// it has been silent for `patience`, and for as long as it ran before. Cancel safe.
    ///
    /// Only a [refusal](ServerError::is_refusal) is returned as an error, because any other may be
    /// out of date.
    pub async fn resume(&mut self, patience: Duration) -> Option<Result<C, ServerError>> {
        let (started, responses) = self.times.as_ref()?;
        let last = *responses.borrow();
        let silence = clock::now().saturating_duration_since(last);
        let hangs = silence >= patience.max(last.saturating_duration_since(*started));
        if hangs && self.task.is_running() {
            return None;
        }
        match self.finish().await {
            Err(error) if !error.is_refusal() => None,
            result => Some(result),
        }
    }

    /// Aborts an earlier login, and runs `connect`. Cancel safe: [`resume`](Self::resume) awaits
    /// it.
    ///
    /// # Errors
    ///
    /// `connect` fails or panics.
    pub async fn start(
        &mut self,
        connect: impl Future<Output = Result<C, ServerError>> + Send + 'static,
    ) -> Result<C, ServerError> {
        let (sender, responses) = watch::channel(clock::now());
        self.times = Some((clock::now(), responses));
        let observe = move || _ = sender.send(clock::now());
        self.task
            .start(async { on_response(pin!(connect), observe).await });
        self.finish().await
    }

    /// Awaits the task, and reports each response that it gets. No other wake counts as one.
    async fn finish(&mut self) -> Result<C, ServerError> {
        let report = pin!(async {
            while let Some((_, responses)) = &mut self.times
                && responses.changed().await.is_ok()
            {
                count_as_response(true);
            }
            pending().await
        });
        let result = pin!(self.task.finish());
        let either = pin!(select(result, report));
        let result = on_reported_response(either, || {}).await;
        count_as_response(true);
        result.factor_first().0?
    }
}

impl<C> Default for Login<C> {
    fn default() -> Self {
        let task = InFlight::default();
        Self { task, times: None }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::ErrorKind;

    const SECOND: Duration = Duration::from_secs(1);

    /// Gets a response after each of these pauses in seconds, and ends with the last.
    async fn login(pauses: &[u32], result: Result<(), ErrorKind>) -> Result<(), ServerError> {
        for pause in pauses {
            sleep(SECOND * *pause).await;
        }
        result.map_err(ServerError::new)
    }

    #[tokio::test(start_paused = true)]
    async fn a_later_call_resumes_a_login_unless_it_hangs_or_its_error_is_out_of_date() {
        use ErrorKind::{Credentials, Refused, TooManyConnections};
        for (pauses, result, later, is_resumed) in [
            (&[9][..], Ok(()), 1, true),
            (&[9], Ok(()), 2, false),
            (&[9], Ok(()), 60, true),
            (&[1, 1, 1, 1, 9], Ok(()), 7, true),
            (&[1, 1, 1, 1, 9], Ok(()), 8, false),
            (&[1], Err(Credentials), 5, true),
            (&[1], Err(TooManyConnections), 5, true),
            (&[1], Err(Refused), 5, false),
            (&[9], Err(Refused), 1, false),
        ] {
            let mut logins = Login::default();
            let first = logins.start(login(pauses, result.clone()));
            timeout(SECOND / 2, first).await.unwrap_err();
            sleep(SECOND * later).await;

            let resumed = logins.resume(SECOND * 2).await;
            let resumed = resumed.map(|result| result.map_err(|error| error.kind().clone()));
            assert_eq!(resumed, is_resumed.then_some(result), "{pauses:?} {later}");
            assert!(logins.resume(SECOND * 2).await.is_none());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_login_that_is_given_up_is_aborted() {
        let mut login = Login::default();
        let (socket, closed) = tokio::sync::oneshot::channel::<()>();
        let first = login.start(async move {
            let _socket = socket;
            pending().await
        });
        timeout(SECOND, first).await.unwrap_err();

        assert!(login.resume(SECOND).await.is_none());
        login.start(async { Ok(()) }).await.unwrap();
        timeout(SECOND, closed).await.unwrap().unwrap_err();
    }
}
