//! Logins that outlive the call which started them.
//!
//! On a slow link, a login may take longer than a call. If each call started over, none would ever
//! get a connection.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::task::AtomicWaker;
use health_core::integration::{catch_panic, lock};
use scopeguard::{ScopeGuard, guard};
use tokio::task::JoinSet;

use crate::clock;
use crate::error::{ErrorKind, ServerError};
use crate::responses::{count_as_response, on_response};

/// Runs logins, and keeps the last one whose call was cancelled. Dropping it aborts that login.
#[derive(Debug)]
pub struct Logins<C> {
    patience: Duration,
    unclaimed: Mutex<Option<Login<C>>>,
}

#[derive(Debug)]
struct Login<C> {
    task: JoinSet<Result<C, ServerError>>,
    started: Instant,
    responses: Arc<Responses>,
}

/// Shows the responses that the task gets to the call that awaits it.
#[derive(Debug)]
struct Responses {
    last: Mutex<Instant>,
    is_new: AtomicBool,
    caller: AtomicWaker,
}

impl<C: Send + 'static> Logins<C> {
    /// A later call starts over once a login has been silent for `patience`, and for as long as it
    /// ran before.
    pub fn new(patience: Duration) -> Self {
        Self {
            patience,
            unclaimed: Mutex::new(None),
        }
    }

    /// Returns the result of the login of a cancelled call, unless that login hangs. Cancel safe.
    ///
    /// Only a [refusal](ServerError::is_refusal) is returned as an error, because any other may be
    /// out of date.
    pub async fn resume(&self) -> Option<Result<C, ServerError>> {
        let mut login = lock(&self.unclaimed).take()?;
        let result = if login.hangs(self.patience) {
            login.finish().now_or_never()?
        } else {
            self.await_or_keep(login).await
        };
        match result {
            Err(error) if !error.is_refusal() => None,
            result => Some(result),
        }
    }

    /// Runs `connect` in a task. Cancel safe: [`resume`](Self::resume) awaits that task.
    ///
    /// # Errors
    ///
    /// `connect` fails or panics.
    pub async fn start(
        &self,
        connect: impl Future<Output = Result<C, ServerError>> + Send + 'static,
    ) -> Result<C, ServerError> {
        self.await_or_keep(Login::start(connect)).await
    }

    /// Aborts the login of a cancelled call, or closes the connection that it has opened.
    pub fn abandon(&self) {
        let _login = lock(&self.unclaimed).take();
    }

    async fn await_or_keep(&self, login: Login<C>) -> Result<C, ServerError> {
        let mut login = guard(login, |login| *lock(&self.unclaimed) = Some(login));
        let result = login.finish().await;
        drop(ScopeGuard::into_inner(login));
        result
    }
}

impl<C: Send + 'static> Login<C> {
    fn start(connect: impl Future<Output = Result<C, ServerError>> + Send + 'static) -> Self {
        let started = clock::now();
        let responses = Arc::new(Responses {
            last: Mutex::new(started),
            is_new: AtomicBool::new(false),
            caller: AtomicWaker::new(),
        });

        let seen = Arc::clone(&responses);
        let mut task = JoinSet::new();
        task.spawn(async move {
            // A panic that ended the task would count for the shutdown's `on_panic`.
            let login = pin!(catch_panic(|| connect));
            let result = on_response(login, || {
                *lock(&seen.last) = clock::now();
                seen.is_new.store(true, Ordering::Release);
                seen.caller.wake();
            });
            result.await.map_err(ServerError::panicked)?
        });
        Self {
            task,
            started,
            responses,
        }
    }

    fn hangs(&self, patience: Duration) -> bool {
        let last = *lock(&self.responses.last);
        let silence = clock::now().saturating_duration_since(last);
        silence >= patience.max(last.saturating_duration_since(self.started))
    }

    /// Awaits the task, and is woken by each response that it gets. No other wake counts as one.
    async fn finish(&mut self) -> Result<C, ServerError> {
        let joined = poll_fn(|cx| {
            self.responses.caller.register(cx.waker());
            let poll = self.task.poll_join_next(cx);
            let is_new = self.responses.is_new.swap(false, Ordering::Acquire);
            count_as_response(is_new || poll.is_ready());
            poll
        });
        match joined.await {
            Some(Ok(result)) => result,
            // The runtime of the task has shut down.
            _ => Err(ServerError::new(ErrorKind::Other)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use health_core::integration::is_isolated;
    use tokio::time::{sleep, timeout};

    use super::*;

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
            let logins = Logins::new(SECOND * 2);
            let first = logins.start(login(pauses, result.clone()));
            timeout(SECOND / 2, first).await.unwrap_err();
            sleep(SECOND * later).await;

            let resumed = logins.resume().await;
            let resumed = resumed.map(|result| result.map_err(|error| error.kind().clone()));
            assert_eq!(resumed, is_resumed.then_some(result), "{pauses:?} {later}");
            assert!(logins.resume().await.is_none());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_login_that_is_given_up_is_aborted() {
        for is_abandoned in [true, false] {
            let logins = Logins::<()>::new(SECOND);
            let (socket, closed) = tokio::sync::oneshot::channel::<()>();
            let first = logins.start(async move {
                let _socket = socket;
                pending().await
            });
            timeout(SECOND, first).await.unwrap_err();

            if is_abandoned {
                logins.abandon();
            } else {
                assert!(logins.resume().await.is_none());
            }
            timeout(SECOND, closed).await.unwrap().unwrap_err();
        }
    }

    #[tokio::test]
    async fn a_panic_is_an_error() {
        let logins = Logins::<()>::new(SECOND);
        let login = logins.start(async { panic!("isolated: {}", is_isolated()) });
        let error = login.await.unwrap_err();
        assert!(format!("{error:?}").contains("isolated: true"), "{error:?}");
    }
}
