//! The dedicated connection of a check, a lag source or an adapter, for any kind of server.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use health_core::integration::lock;
use scopeguard::{ScopeGuard, guard_on_success};

use crate::clock;
use crate::error::{ErrorKind, ServerError, Stage, within};
use crate::logins::Logins;
use crate::rejection::{RejectionPeriod, log_warning};

const RENEWAL_INTERVAL: Duration = Duration::from_secs(60);
/// Leaves most of a check's default timeout to the query.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(2);
/// After this many renewals in a row without a response, the old connections no longer count as
/// evidence.
const MAX_FAILED_RENEWALS: u32 = 3;
/// Shorter than a default run, so that each run tries a new login while the server is silent.
const LOGIN_PATIENCE: Duration = Duration::from_secs(2);

/// A connection that is opened on demand, kept between calls, and replaced when it ends. Concurrent
/// calls each get their own.
#[derive(Debug)]
pub struct Dedicated<C> {
    /// What messages call the server.
    name: &'static str,
    idle: Mutex<Idle<C>>,
    logins: Logins<C>,
}

#[derive(Debug)]
struct Idle<C> {
    connections: Vec<C>,
    /// How long cancelled requests may still wait before their connection is closed.
    grace: Duration,
    /// When the check last tried to connect.
    attempted: Instant,
    failed_renewals: u32,
    rejected_login: Option<Box<RejectedLogin>>,
}

/// The server rejects new logins, while the old connections stay.
#[derive(Debug)]
struct RejectedLogin {
    period: RejectionPeriod,
    /// The latest rejection.
    error: ServerError,
}

impl<C: Send + 'static> Dedicated<C> {
    /// Creates a connection to the server called `name`, which the first call opens.
    pub fn new(name: &'static str) -> Self {
        Self::with_patience(name, LOGIN_PATIENCE)
    }

    /// Like [`new`](Self::new), but calls keep waiting for a login until it has been silent for
    /// `patience`.
    pub fn with_patience(name: &'static str, patience: Duration) -> Self {
        let idle = Mutex::new(Idle {
            connections: Vec::new(),
            grace: Duration::ZERO,
            attempted: clock::now(),
            failed_renewals: 0,
            rejected_login: None,
        });
        let logins = Logins::new(patience);
        Self { name, idle, logins }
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
        until(deadline, Stage::Connect, self.renew(connect())).await??;
        loop {
            let (connection, is_reused) = if let Some(connection) = self.take() {
                (connection, true)
            } else {
                let login = self.resume_or_start(connect());
                let login = until(deadline, Stage::Connect, login).await?;
                login.map_err(ServerError::of_login)?
            };

            let issued = clock::now();
            let stage = if is_reused {
                Stage::Query
            } else {
                Stage::FirstQuery
            };
            let mut connection = guard_on_success(connection, |connection| {
                self.keep_within_grace(connection, issued);
            });
            let result = until(deadline, stage, send(&mut connection)).await?;
            let connection = ScopeGuard::into_inner(connection);
            if keep(&result) {
                self.release(connection, &result);
            }
            if !is_reused || is_intact(&result) {
                return result;
            }
        }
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
        let (connection, _) = self.resume_or_start(connect).await?;
        Ok(connection)
    }

    /// Also returns whether the connection is from the login of an earlier call.
    async fn resume_or_start(
        &self,
        connect: impl Future<Output = Result<C, ServerError>> + Send + 'static,
    ) -> Result<(C, bool), ServerError> {
        let began = clock::now();
        let opened = match self.logins.resume().await {
            Some(result) => (result?, true),
            None => (self.logins.start(connect).await?, false),
        };

        let mut idle = lock(&self.idle);
        idle.grace = clock::now().saturating_duration_since(began);
        idle.rejected_login = None;
        Ok(opened)
    }

    /// Takes the open connection, to close it or to send a request that must not be repeated.
    pub fn take(&self) -> Option<C> {
        lock(&self.idle).connections.pop()
    }

    /// Keeps `connection` for a later call, if it is intact after this `result`.
    pub fn release<T>(&self, connection: C, result: &Result<T, ServerError>) {
        if is_intact(result) {
            self.keep(connection);
        }
    }

    fn keep(&self, connection: C) {
        lock(&self.idle).connections.push(connection);
        // A second connection would miss the renewals.
        self.logins.abandon();
    }

    /// Keeps a connection whose request was cancelled, unless the request has used up the grace.
    fn keep_within_grace(&self, connection: C, issued: Instant) {
        let waited = clock::now().saturating_duration_since(issued);
        let mut idle = lock(&self.idle);
        idle.grace = idle.grace.saturating_sub(waited);
        let is_kept = !idle.grace.is_zero();
        drop(idle);
        if is_kept {
            self.keep(connection);
        }
    }

    /// Whether a connection is open and idle.
    pub fn is_open(&self) -> bool {
        !lock(&self.idle).connections.is_empty()
    }

    /// Describes why the server rejects renewals, if it does. The service's connections may be open
    /// too, so a check whose query has succeeded is only degraded.
    pub fn rejected_login(&self) -> Option<String> {
        let idle = lock(&self.idle);
        Some(idle.rejected_login.as_ref()?.error.warning(self.name))
    }

    /// Once a minute, replaces the idle connections with the one that `connect` opens, because an
    /// old connection outlives a changed password or an expired certificate.
    ///
    /// The old connections stay if the server is at its limit of connections. If the login is
    /// [rejected](ServerError::is_rejected_login), they stay for 30 more minutes, and the first
    /// rejection is logged. If the server is slow or unreachable, they stay for two more minutes,
    /// and then the check has to connect again. Cancel safe.
    ///
    /// # Errors
    ///
    /// The server refuses the connection, is not ready, has no such database, or has
    /// rejected logins for those 30 minutes. The old connections are then closed.
    async fn renew(
        &self,
        connect: impl Future<Output = Result<C, ServerError>>,
    ) -> Result<(), ServerError> {
        let now = clock::now();
        if !lock(&self.idle).start_renewal(now) {
            return Ok(());
        }
        let connected = within(now + RENEWAL_TIMEOUT, Stage::Connect, connect).await;
        let connected = connected.and_then(|result| result.map_err(ServerError::of_login));

        let earlier_warning = self.rejected_login();
        lock(&self.idle).end_renewal(connected)?;
        if earlier_warning.is_none()
            && let Some(warning) = self.rejected_login()
        {
            log_warning(&warning);
        }
        Ok(())
    }
}

impl<C> Idle<C> {
    /// Whether a renewal is due. Without a connection, the caller is about to connect anyway.
    fn start_renewal(&mut self, now: Instant) -> bool {
        let is_due = now >= self.attempted + RENEWAL_INTERVAL;
        if is_due || self.connections.is_empty() {
            self.attempted = now;
        }
        if self.connections.is_empty() {
            self.rejected_login = None;
        }
        is_due && !self.connections.is_empty()
    }

    fn end_renewal(&mut self, connected: Result<C, ServerError>) -> Result<(), ServerError> {
        let failed = std::mem::take(&mut self.failed_renewals) + 1;
        match connected {
            Ok(connection) => {
                self.connections = vec![connection];
                self.grace = Duration::ZERO;
                self.rejected_login = None;
            }
            Err(error) => match error.kind() {
                // The old connections would hide a dropped database, or delay a server's shutdown.
                ErrorKind::NoDatabase | ErrorKind::Refused | ErrorKind::NotReady => {
                    self.connections.clear();
                    return Err(error);
                }
                // At their limit, some servers close a new connection without a word.
                ErrorKind::TooManyConnections | ErrorKind::Ended => {}
                _ if error.is_rejected_login() => return self.record_rejection(error),
                _ if failed == MAX_FAILED_RENEWALS => self.connections.clear(),
                _ => self.failed_renewals = failed,
            },
        }
        Ok(())
    }

    /// Keeps the old connections, unless logins have been rejected for too long.
    fn record_rejection(&mut self, error: ServerError) -> Result<(), ServerError> {
        let earlier = self.rejected_login.take();
        let mut period = earlier.map_or_default(|earlier| earlier.period);
        if !period.tolerates(self.attempted) {
            self.connections.clear();
            return Err(error);
        }

        self.rejected_login = Some(Box::new(RejectedLogin { period, error }));
        Ok(())
    }
}

/// Whether a connection can take another request after this result. It can if the server has only
/// refused the request.
fn is_intact<T>(result: &Result<T, ServerError>) -> bool {
    use ErrorKind::{Cancelled, Code, DatabaseDenied, Locked, Permission};
    matches!(
        result.as_ref().map_err(ServerError::kind),
        Ok(_) | Err(Cancelled | Code(_) | DatabaseDenied | Locked | Permission)
    )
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
    use std::future::pending;

    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::rejection::MAX_REJECTION_TIME;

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
            dedicated.keep("old");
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
    async fn an_old_connection_is_renewed_unless_only_new_logins_fail() {
        for (age, attempt, expected) in [
            (59, Some(Ok("new")), Some("old")),
            (60, Some(Ok("new")), Some("new")),
            (60, Some(Err(ErrorKind::Credentials)), Some("old")),
            (60, Some(Err(ErrorKind::Permission)), Some("old")),
            (60, Some(Err(ErrorKind::Tls)), Some("old")),
            (60, Some(Err(ErrorKind::NoDatabase)), None),
            (60, Some(Err(ErrorKind::NotReady)), None),
            (60, Some(Err(ErrorKind::Refused)), None),
            (60, Some(Err(ErrorKind::TooManyConnections)), Some("old")),
            (60, Some(Err(ErrorKind::Ended)), Some("old")),
            (60, None, Some("old")),
        ] {
            let idle = Dedicated::new("db");
            idle.keep("old");
            tokio::time::advance(Duration::from_secs(age)).await;
            let connect = async {
                match attempt.clone() {
                    Some(result) => result.map_err(ServerError::new),
                    None => pending().await,
                }
            };
            assert_eq!(idle.renew(connect).await.is_ok(), expected.is_some());
            idle.renew(async { Ok("too soon") }).await.unwrap();
            assert_eq!(idle.take(), expected, "{age} {attempt:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_old_connection_does_not_hide_for_long_that_no_client_can_connect() {
        for (kind, renewals, is_closed) in [
            (ErrorKind::Unreachable, 2, false),
            (ErrorKind::Unreachable, 3, true),
            (ErrorKind::TooManyConnections, 9, false),
        ] {
            let idle = Dedicated::new("db");
            idle.keep("old");
            for _ in 0..renewals {
                tokio::time::advance(RENEWAL_INTERVAL).await;
                let connect = async { Err(ServerError::new(kind.clone())) };
                idle.renew(connect).await.unwrap();
            }
            assert_eq!(idle.is_open(), !is_closed, "{kind:?} {renewals}");
        }
    }

    /// Renews after a minute, with this result of the login.
    async fn renew(
        idle: &Dedicated<&'static str>,
        login: Result<(), ErrorKind>,
    ) -> Result<(), ServerError> {
        tokio::time::advance(RENEWAL_INTERVAL).await;
        let connect = async { login.map(|()| "new").map_err(ServerError::new) };
        idle.renew(connect).await
    }

    #[tokio::test(start_paused = true)]
    async fn an_old_connection_outlives_the_first_rejected_login_by_30_minutes() {
        use ErrorKind::{Credentials, Permission, Tls, TooManyConnections, Unreachable};
        for (rejection, meanwhile) in [
            (Credentials, Credentials),
            (Permission, Permission),
            (Tls, Tls),
            (ErrorKind::Code("XX000".into()), ErrorKind::DatabaseDenied),
            // Other failures do not start the time again.
            (Credentials, Tls),
            (Credentials, TooManyConnections),
            (Credentials, Unreachable),
        ] {
            let idle = Dedicated::new("db");
            idle.keep("old");

            for _ in 0..15 {
                renew(&idle, Err(rejection.clone())).await.unwrap();
                renew(&idle, Err(meanwhile.clone())).await.unwrap();
                assert!(idle.is_open(), "{rejection:?} {meanwhile:?}");
                assert!(idle.rejected_login().is_some());
            }

            let error = renew(&idle, Err(rejection.clone())).await.unwrap_err();
            assert_eq!(*error.kind(), rejection);
            assert!(!idle.is_open(), "{rejection:?} {meanwhile:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_login_in_place_of_an_ended_connection_ends_the_rejection() {
        let dedicated = Dedicated::new("db");
        dedicated.keep("old");
        renew(&dedicated, Err(ErrorKind::Credentials))
            .await
            .unwrap();
        let send = async |connection: &mut &'static str| match *connection {
            "old" => Err(ServerError::new(ErrorKind::Ended)),
            _ => Ok(()),
        };

        let result = dedicated.call(None, || async { Ok("new") }, send, |_| true);
        result.await.unwrap();
        assert_eq!(dedicated.rejected_login(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejected_login_is_forgotten_with_the_old_connection() {
        for is_renewed in [true, false] {
            let idle = Dedicated::new("db");
            idle.keep("old");
            renew(&idle, Err(ErrorKind::Credentials)).await.unwrap();
            assert_eq!(
                idle.rejected_login().unwrap(),
                "open connections still work, but db rejected the login"
            );

            if is_renewed {
                renew(&idle, Ok(())).await.unwrap();
            } else {
                idle.take();
                idle.renew(pending()).await.unwrap();
                idle.keep("new");
            }
            assert_eq!(idle.rejected_login(), None);

            // The next rejection has the full time again.
            tokio::time::advance(MAX_REJECTION_TIME).await;
            renew(&idle, Err(ErrorKind::Credentials)).await.unwrap();
            assert_eq!(idle.take(), Some("new"));
        }
    }
}
