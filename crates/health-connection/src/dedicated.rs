//! The dedicated connection of a check, a lag source or an adapter, for any kind of server. This
//! file does what [`state`] decides.

mod state;

use std::convert::identity;
use std::mem::DropGuard;
use std::mem::take;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use health_core::integration::util::lock;

use self::state::{Action, Connection, Event, State};
use crate::clock;
use crate::error::{ServerError, Stage, within};
use crate::login::Login;

/// Leaves most of a check's default timeout to the query.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(2);
/// Shorter than a default run, so that each run tries a new login while the server is silent.
const LOGIN_PATIENCE: Duration = Duration::from_secs(2);

/// A connection that is opened on demand, kept between calls, and replaced when it ends and once a
/// minute. Concurrent calls each get their own.
#[derive(Debug)]
pub struct Dedicated<C> {
    /// What messages call the server.
    name: &'static str,
    patience: Duration,
    convert_renewal_error: fn(ServerError) -> ServerError,
    state: Mutex<State<C>>,
}

impl<C: Send + 'static> Dedicated<C> {
    /// Creates a connection to the server called `name`, which the first call opens.
    pub fn new(name: &'static str) -> Self {
        Self::with_patience(name, LOGIN_PATIENCE)
    }

    /// Like [`new`](Self::new), but calls keep waiting for a login until it has been silent for
    /// `patience`.
    pub fn with_patience(name: &'static str, patience: Duration) -> Self {
        Self {
            name,
            patience,
            convert_renewal_error: identity,
            state: Mutex::default(),
        }
    }

    /// Converts the error of each renewal, including its timeout, which `connect` never sees.
    #[must_use]
    pub fn map_renewal_error(mut self, convert: fn(ServerError) -> ServerError) -> Self {
        self.convert_renewal_error = convert;
        self
    }

    /// Runs `send` on the open connection, or on one that `connect` opens. The connection stays
    /// open if it is intact and `keep` accepts the result.
    ///
    /// Cancel safe. A login continues, and the next call waits for it. A connection that awaits a
    /// response is closed, unless the login has taken more of the call's time than the request: on
    /// a slow link, each call would otherwise log in and run out of time. So `send` must work on a
    /// connection whose last request was cancelled.
    ///
    /// The server may have closed a connection since the last call. So if `send` finds an old
    /// connection ended, it runs again on a new one.
    ///
    /// # Errors
    ///
    /// The renewal, the login or `send` fails, or `deadline` passes.
    pub async fn call<T, F>(
        &self,
        deadline: Option<Instant>,
        connect: impl Fn() -> F,
        send: impl AsyncFnOnce(&mut C) -> Result<T, ServerError> + Copy,
        keep: impl Fn(&Result<T, ServerError>) -> bool,
    ) -> Result<T, ServerError>
    where
        F: Future<Output = Result<C, ServerError>> + Send + 'static,
    {
        let mut event = Event::Call;
        loop {
            let (connection, is_reused) = match self.step(event) {
                Action::Send(connection) => (connection, true),
                Action::LogIn(login) => {
                    let login = self.resume_or_start(login, connect());
                    let login = until(deadline, Stage::Connect, login).await?;
                    login.map_err(ServerError::of_login)?
                }
                Action::Renew => {
                    let login = within(clock::now() + RENEWAL_TIMEOUT, Stage::Connect, connect());
                    let login = until(deadline, Stage::Connect, login).await?.flatten();
                    let login = login.map_err(self.convert_renewal_error);
                    event = Event::Renewed(login.map_err(ServerError::of_login));
                    continue;
                }
                Action::Fail(error) => return Err(error),
            };

            let issued = clock::now();
            let stage = if is_reused {
                Stage::Query
            } else {
                Stage::FirstQuery
            };
            let mut connection = DropGuard::new(connection, |connection| {
                if !thread::panicking() {
                    self.keep_within_grace(connection, issued);
                }
            });
            let result = until(deadline, stage, send(&mut connection.client)).await?;
            let connection = DropGuard::dismiss(connection);
            if keep(&result) && is_intact(&result) {
                lock(&self.state).release(connection, clock::now());
            }
            if !is_reused || is_intact(&result) {
                return result;
            }
            event = Event::Call;
        }
    }

    fn step(&self, event: Event<C>) -> Action<C> {
        let mut state = lock(&self.state);
        let action;
        (*state, action) = take(&mut *state).step(event, clock::now());
        if let Some(open) = state.open() {
            open.rejections.log_once(self.name);
        }
        action
    }

    /// Opens a connection for a request that must not be repeated. If an earlier call's login has
    /// opened it, it may have ended since. Cancel safe, like [`call`](Self::call).
    ///
    /// # Errors
    ///
    /// The login fails.
    pub async fn log_in(
        &self,
        connect: impl Future<Output = Result<C, ServerError>> + Send + 'static,
    ) -> Result<C, ServerError> {
        let login = match take(&mut *lock(&self.state)) {
            State::LoggingIn(login) => login,
            State::Closed | State::Open(_) => Login::default(),
        };
        let (connection, _) = self.resume_or_start(login, connect).await?;
        Ok(connection.client)
    }

    /// Also returns whether the connection is from the login of an earlier call.
    fn resume_or_start(
        &self,
        login: Login<C>,
        connect: impl Future<Output = Result<C, ServerError>> + Send + 'static,
    ) -> impl Future<Output = Result<(Connection<C>, bool), ServerError>> {
        let began = clock::now();
        let mut login = DropGuard::new(login, |login| lock(&self.state).suspend(login));
        async move {
            let (result, is_resumed) = match login.resume(self.patience).await {
                Some(result) => (result, true),
                None => (login.start(connect).await, false),
            };
            drop(DropGuard::dismiss(login));
            let grace = clock::now().saturating_duration_since(began);
            Ok((
                Connection {
                    client: result?,
                    grace,
                },
                is_resumed,
            ))
        }
    }

    /// Takes the open connection, to close it or to send a request that must not be repeated.
    pub fn take(&self) -> Option<C> {
        Some(lock(&self.state).open()?.idle.pop()?.client)
    }

    /// Keeps `connection` for a later call, if it is intact after this `result`.
    pub fn release<T>(&self, connection: C, result: &Result<T, ServerError>) {
        if is_intact(result) {
            lock(&self.state).release(Connection::new(connection), clock::now());
        }
    }

    /// Keeps a connection whose request was cancelled, unless the request has used up the grace.
    fn keep_within_grace(&self, mut connection: Connection<C>, issued: Instant) {
        let waited = clock::now().saturating_duration_since(issued);
        connection.grace = connection.grace.saturating_sub(waited);
        if !connection.grace.is_zero() {
            lock(&self.state).release(connection, clock::now());
        }
    }

    /// Whether a connection is open and idle.
    pub fn is_open(&self) -> bool {
        let mut state = lock(&self.state);
        state.open().is_some_and(|open| !open.idle.is_empty())
    }

    /// Describes why the server rejects renewals, if it does. The service's connections may be open
    /// too, so a check whose query has succeeded is only degraded.
    pub fn rejected_login(&self) -> Option<String> {
        lock(&self.state).open()?.rejections.warning(self.name)
    }
}

/// Whether a connection can take another request after this result.
fn is_intact<T>(result: &Result<T, ServerError>) -> bool {
    result
        .as_ref()
        .err()
        .is_none_or(|error| error.kind().keeps_connection())
}

/// Like [`within`], but the caller may enforce the deadline instead. `work` is boxed, because the
/// future of a login is large.
fn until<F: Future>(
    deadline: Option<Instant>,
    stage: Stage,
    work: F,
) -> impl Future<Output = Result<F::Output, ServerError>> {
    let work = Box::pin(work);
    async move {
        match deadline {
            Some(deadline) => within(deadline, stage, work).await,
            None => Ok(work.await),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::ErrorKind;

    #[tokio::test(start_paused = true)]
    async fn a_slow_link_passes_in_a_later_call_and_a_hanging_connection_is_closed() {
        let secs = Duration::from_secs;
        // The times of the login and of each request, and for each call of 10 s whether it passes
        // and leaves a connection.
        for (login, request, expected) in [
            (3, 3, &[(true, true)][..]),
            (8, 3, &[(false, true), (true, true)]),
            (11, 3, &[(false, false), (true, true)]),
            (19, 3, &[(false, false), (false, true), (true, true)]),
            (3, 99, &[(false, false)]),
            (8, 99, &[(false, true), (false, false)]),
        ] {
            let connect = || async move {
                for _ in 0..login {
                    sleep(secs(1)).await;
                }
                Ok(())
            };
            let send = async |(): &mut ()| {
                sleep(secs(request)).await;
                Ok(())
            };

            for has_deadline in [true, false] {
                let dedicated = Dedicated::new("db");
                for (number, expected) in expected.iter().enumerate() {
                    let deadline = has_deadline.then(|| clock::now() + secs(10));
                    let call = timeout(secs(10), dedicated.call(deadline, connect, send, |_| true));
                    let passes = matches!(call.await, Ok(Ok(())));
                    let found = (passes, dedicated.is_open());
                    assert_eq!(found, *expected, "{login} {request} {number}");
                }
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_connection_of_an_earlier_login_is_replaced_if_it_has_ended() {
        let dedicated = Dedicated::new("db");
        let slow = dedicated.log_in(async {
            sleep(LOGIN_PATIENCE).await;
            Ok("old")
        });
        timeout(LOGIN_PATIENCE / 2, slow).await.unwrap_err();
        let send = async |connection: &mut &'static str| match *connection {
            "old" => Err(ServerError::new(ErrorKind::Ended)),
            new => Ok(new),
        };

        let result = dedicated.call(None, || async { Ok("new") }, send, |_| true);
        assert_eq!(result.await.unwrap(), "new");
    }

    #[tokio::test]
    async fn only_an_ended_connection_is_replaced_within_a_call() {
        use ErrorKind::{Code, Ended, Permission, UnexpectedAnswer};
        for (error, is_kept, expected, open) in [
            (Ended, true, Ok("new"), Some("new")),
            (UnexpectedAnswer, true, Ok("new"), Some("new")),
            (Ended, false, Ok("new"), None),
            (Permission, true, Err(()), Some("old")),
            (Code("1".into()), true, Err(()), Some("old")),
            (Permission, false, Err(()), None),
        ] {
            let dedicated = Dedicated::new("db");
            dedicated.release("old", &Ok(()));
            let send = async |connection: &mut &'static str| match *connection {
                "old" => Err(ServerError::new(error.clone())),
                new => Ok(new),
            };

            let result = dedicated.call(None, || async { Ok("new") }, send, |_| is_kept);
            assert_eq!(result.await.map_err(drop), expected, "{error:?}");
            assert_eq!(dedicated.take(), open, "{error:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_login_in_place_of_an_ended_connection_ends_the_rejection() {
        let dedicated = Dedicated::new("db");
        dedicated.release("old", &Ok(()));
        sleep(Duration::from_mins(1)).await;
        let reject = || async { Err(ServerError::new(ErrorKind::Credentials)) };
        let result = dedicated.call(None, reject, async |_| Ok(()), |_| true);
        result.await.unwrap();
        assert!(dedicated.rejected_login().is_some());

        let send = async |connection: &mut &'static str| match *connection {
            "old" => Err(ServerError::new(ErrorKind::Ended)),
            _ => Ok(()),
        };
        let result = dedicated.call(None, || async { Ok("new") }, send, |_| true);
        result.await.unwrap();
        assert_eq!(dedicated.rejected_login(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_renewal_that_hangs_leaves_time_for_the_query() {
        let dedicated = Dedicated::new("db");
        dedicated.release("old", &Ok(()));
        sleep(Duration::from_mins(1)).await;

        let deadline = Some(clock::now() + RENEWAL_TIMEOUT * 2);
        let send = async |connection: &mut &'static str| Ok(*connection);
        let result = dedicated.call(deadline, std::future::pending, send, |_| true);
        assert_eq!(result.await.unwrap(), "old");
    }
}
