//! Decides whether a call uses an open connection, renews it, or logs in. Pure.
//!
//! Once a minute the idle connections are replaced with a new one, because an old connection
//! outlives a changed password or an expired certificate. If that login fails, they stay:
//!
//! | the login finds | the old connections stay |
//! |---|---|
//! | a limit of connections | until a login works |
//! | a rejection | for the grace period in `rejection.rs` |
//! | a slow or unreachable server | for two more minutes |
//! | an outage | no longer |

use std::time::{Duration, Instant};

use crate::error::{ErrorKind, ServerError};
use crate::login::Login;
use crate::meaning::AtLogin;
use crate::rejection::RejectedLogins;

const RENEWAL_INTERVAL: Duration = Duration::from_secs(60);
/// After this many renewals in a row without a response, the old connections no longer count as
/// evidence.
const MAX_FAILED_RENEWALS: u32 = 3;

#[derive(Debug, Default)]
pub(super) enum State<C> {
    #[default]
    Closed,
    /// The login of a cancelled call, which the next call resumes.
    LoggingIn(Login<C>),
    Open(Open<C>),
}

#[derive(Debug)]
pub(super) struct Open<C> {
    /// A call takes its connection out of this list.
    pub(super) idle: Vec<Connection<C>>,
    pub(super) rejections: RejectedLogins,
    /// When the first connection was opened, or the last renewal began.
    renewed_at: Instant,
    failed_renewals: u32,
}

#[derive(Debug)]
pub(super) struct Connection<C> {
    pub(super) client: C,
    /// How long cancelled requests may still wait before the connection is closed.
    pub(super) grace: Duration,
}

pub(super) enum Event<C> {
    /// A call needs a connection.
    Call,
    /// A call has tried the login that [`Action::Renew`] has asked for.
    Renewed(Result<C, ServerError>),
}

/// What the call does next.
pub(super) enum Action<C> {
    Send(Connection<C>),
    Renew,
    LogIn(Login<C>),
    Fail(ServerError),
}

impl<C> State<C> {
    pub(super) fn step(self, event: Event<C>, now: Instant) -> (Self, Action<C>) {
        match (self, event) {
            (_, Event::Renewed(Ok(client))) => {
                let open = Open::new(now);
                (Self::Open(open), Action::Send(Connection::new(client)))
            }
            (Self::Open(mut open), Event::Renewed(Err(error))) => match open.after_failure(error) {
                Ok(()) => Self::Open(open).step(Event::Call, now),
                Err(error) => (Self::Closed, Action::Fail(error)),
            },
            (Self::Open(mut open), Event::Call) if open.is_due(now) => {
                open.renewed_at = now;
                (Self::Open(open), Action::Renew)
            }
            (Self::Open(mut open), Event::Call) => match open.idle.pop() {
                Some(connection) => (Self::Open(open), Action::Send(connection)),
                None => Self::Closed.step(Event::Call, now),
            },
            (Self::LoggingIn(login), _) => (Self::Closed, Action::LogIn(login)),
            (Self::Closed, _) => (Self::Closed, Action::LogIn(Login::default())),
        }
    }

    /// Takes back the connection of a call. This ends a login, whose connection would miss the
    /// renewals.
    pub(super) fn release(&mut self, connection: Connection<C>, now: Instant) {
        if self.open().is_none() {
            *self = Self::Open(Open::new(now));
        }
        if let Some(open) = self.open() {
            open.idle.push(connection);
        }
    }

    /// Keeps the login of a cancelled call, unless another call has left a connection.
    pub(super) fn suspend(&mut self, login: Login<C>) {
        if self.open().is_none_or(|open| open.idle.is_empty()) {
            *self = Self::LoggingIn(login);
        }
    }

    pub(super) fn open(&mut self) -> Option<&mut Open<C>> {
        match self {
            Self::Open(open) => Some(open),
            Self::Closed | Self::LoggingIn(_) => None,
        }
    }
}

impl<C> Open<C> {
    fn new(now: Instant) -> Self {
        Self {
            idle: Vec::new(),
            rejections: RejectedLogins::default(),
            renewed_at: now,
            failed_renewals: 0,
        }
    }

    fn is_due(&self, now: Instant) -> bool {
        !self.idle.is_empty() && now >= self.renewed_at + RENEWAL_INTERVAL
    }

    /// Applies the table of the module to the `error` of a renewal. An error fails the call.
    fn after_failure(&mut self, error: ServerError) -> Result<(), ServerError> {
        let failed = std::mem::take(&mut self.failed_renewals) + 1;
        match error.kind().at_login() {
            AtLogin::Limit => {}
            // At their limit, some servers close a new connection without a word.
            AtLogin::Unknown if *error.kind() == ErrorKind::Ended => {}
            AtLogin::Unknown if failed == MAX_FAILED_RENEWALS => self.idle.clear(),
            AtLogin::Unknown => self.failed_renewals = failed,
            AtLogin::Rejection if self.rejections.record(&error, self.renewed_at) => {}
            // The old connections would hide a dropped database, or delay a server's shutdown.
            AtLogin::Rejection | AtLogin::Outage => return Err(error),
        }
        Ok(())
    }
}

impl<C> Connection<C> {
    pub(super) fn new(client: C) -> Self {
        let grace = Duration::ZERO;
        Self { client, grace }
    }
}

#[cfg(test)]
mod tests {
    use ErrorKind::{
        Code, Credentials, DatabaseDenied, Ended, NoDatabase, NotReady, Permission, Refused,
        TimedOut, Tls, TooManyConnections, Unreachable,
    };

    use super::*;
    use crate::{Stage, clock};

    /// Calls a connection, which is "old" at first.
    struct Caller {
        state: State<&'static str>,
        now: Instant,
    }

    impl Caller {
        fn new() -> Self {
            let now = clock::now();
            let mut state = State::Closed;
            state.release(Connection::new("old"), now);
            Self { state, now }
        }

        /// Returns the connection that a call gets after these `seconds`, or what it does instead.
        fn call(&mut self, seconds: u64, renewal: &Result<(), ErrorKind>) -> &'static str {
            self.now += Duration::from_secs(seconds);
            let mut event = Event::Call;
            loop {
                let action;
                (self.state, action) = std::mem::take(&mut self.state).step(event, self.now);
                match action {
                    Action::Renew => {
                        let login = renewal.clone().map(|()| "new");
                        event = Event::Renewed(login.map_err(ServerError::new));
                    }
                    Action::Send(connection) => {
                        let client = connection.client;
                        self.state.release(connection, self.now);
                        return client;
                    }
                    Action::LogIn(_) => return "logs in",
                    Action::Fail(_) => return "fails",
                }
            }
        }

        fn warning(&mut self) -> Option<String> {
            self.state.open()?.rejections.warning("db")
        }
    }

    #[test]
    fn an_old_connection_is_renewed_unless_only_new_logins_fail() {
        for (age, renewal, expected, next) in [
            (59, Ok(()), "old", "old"),
            (60, Ok(()), "new", "new"),
            (60, Err(Credentials), "old", "old"),
            (60, Err(Permission), "old", "old"),
            (60, Err(Tls), "old", "old"),
            (60, Err(NoDatabase), "fails", "logs in"),
            (60, Err(NotReady), "fails", "logs in"),
            (60, Err(Refused), "fails", "logs in"),
            (60, Err(TooManyConnections), "old", "old"),
            (60, Err(Ended), "old", "old"),
            (60, Err(TimedOut(Stage::Connect)), "old", "old"),
        ] {
            let mut caller = Caller::new();
            assert_eq!(caller.call(age, &renewal), expected, "{age} {renewal:?}");
            assert_eq!(caller.call(0, &Err(Refused)), next, "{age} {renewal:?}");
        }
    }

    #[test]
    fn an_old_connection_does_not_hide_for_long_that_no_client_can_connect() {
        for (kind, renewals, expected) in [
            (Unreachable, 2, "old"),
            (Unreachable, 3, "logs in"),
            (TooManyConnections, 99, "old"),
        ] {
            let mut caller = Caller::new();
            let calls = (0..renewals).map(|_| caller.call(60, &Err(kind.clone())));
            assert_eq!(calls.last(), Some(expected), "{kind:?} {renewals}");
        }
    }

    #[test]
    fn an_old_connection_outlives_the_first_rejected_login_by_30_minutes() {
        for (rejection, meanwhile) in [
            (Credentials, Credentials),
            (Permission, Permission),
            (Tls, Tls),
            (Code("XX000".into()), DatabaseDenied),
            // Other failures do not start the time again.
            (Credentials, Tls),
            (Credentials, TooManyConnections),
            (Credentials, Unreachable),
        ] {
            let mut caller = Caller::new();
            for _ in 0..15 {
                assert_eq!(caller.call(60, &Err(rejection.clone())), "old");
                assert_eq!(caller.call(60, &Err(meanwhile.clone())), "old");
                assert!(caller.warning().is_some(), "{rejection:?} {meanwhile:?}");
            }

            assert_eq!(caller.call(60, &Err(rejection.clone())), "fails");
            assert_eq!(caller.call(0, &Ok(())), "logs in");
        }
    }

    #[test]
    fn a_rejected_login_is_forgotten_with_the_old_connection() {
        for is_renewed in [true, false] {
            let mut caller = Caller::new();
            caller.call(60, &Err(Credentials));
            assert_eq!(
                caller.warning().unwrap(),
                "open connections still work, but db rejected the login"
            );

            if is_renewed {
                caller.call(60, &Ok(()));
            } else {
                caller.state.open().unwrap().idle.clear();
                assert_eq!(caller.call(0, &Ok(())), "logs in");
                caller.state.release(Connection::new("new"), caller.now);
            }
            assert_eq!(caller.warning(), None);

            // The next rejection has the full time again.
            assert_eq!(caller.call(30 * 60, &Err(Credentials)), "new");
        }
    }
}
