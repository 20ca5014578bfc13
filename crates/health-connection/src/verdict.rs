//! The rule for a run without a response, and the pings that follow it. Pure.
//!
//! An unready node helps if only that node has the fault. If the shared server is in trouble, a
//! late verdict costs little, and a false one takes out every replica. So a run is unhealthy at
//! once only on direct evidence of an outage. Otherwise it is waiting, which degrades the check
//! until nothing has been served for the progress timeout.
//!
//! | a new connection finds | the run is |
//! |---|---|
//! | a response, a queue, a slow login, or a limit of connections | waiting |
//! | silence | an outage, unless a ping got a response in this run, or a pooler was declared |
//! | a rejection | an outage, unless the pool is full, or has served the check in the last two runs |
//! | anything else, such as a closed port, or a server that says that it is down | an outage |

use crate::error::{ErrorKind, ServerError, Stage};
use crate::meaning::AtLogin;

/// How many pings may wait in a queue at once.
pub(crate) const MAX_PINGS: usize = 64;

/// What a run has observed instead of a response.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) error: ServerError,
    /// Whether the error is that of a login outside of the pool.
    pub(crate) is_outside: bool,
    /// Whether the pool had connections when the run ended.
    pub(crate) has_connections: bool,
}

/// What speaks against an outage.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Excuses {
    /// A ping has had a response during the run, or the user has declared a pooler.
    pub(crate) silence: bool,
    /// The pool has served the check since the previous run began.
    pub(crate) rejection: bool,
}

/// What a run was waiting for. It selects the pings, and how the next run proceeds: after
/// [`Queue`](Self::Queue) that run may hold back its query, and after [`Login`](Self::Login) a ping
/// may end it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// The server responds, so the pool is full or its connections are silent.
    Pool,
    /// The pool is full, and the server turns logins away.
    PoolWithoutLogins,
    /// The pool has room, and the server turns its logins away.
    IdleConnection,
    /// A login has had no response.
    Login,
    /// A pooler has completed the login, and the query waits.
    Queue,
}

/// The state of the pings and of their pool.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pings {
    /// How many pings have not ended.
    pub(crate) waiting: usize,
    pub(crate) has_idle_connection: bool,
    /// Whether runs time out, and nothing has been served for as long as a direct ping may take.
    pub(crate) are_silent: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ping {
    /// Takes an idle connection or opens one, and soon gives up.
    Direct,
    /// Waits in the queue of the pool for up to the progress timeout.
    InPool,
    /// The same, and then waits as long in the queue of a pooler.
    InPooler,
}

impl Failure {
    /// Applies the table of the module.
    pub(crate) fn is_outage(&self, excuses: Excuses) -> bool {
        match self.error.kind() {
            ErrorKind::TimedOut(Stage::Pool | Stage::FirstQuery) => false,
            _ if self.is_at_limit() => false,
            ErrorKind::TimedOut(Stage::Connect) => !excuses.silence,
            _ if self.error.is_rejected_login() => {
                !(self.has_connections && (self.is_outside || excuses.rejection))
            }
            _ => true,
        }
    }

    /// Whether the server has no room for another connection.
    pub(crate) fn is_at_limit(&self) -> bool {
        self.error.kind().at_login() == AtLogin::Limit
    }

    /// Returns what the run was waiting for. With `None`, the pings stay as they are: only one that
    /// is already in the queue of a full pool sees the end of an outage in time.
    pub(crate) fn wait(&self) -> Option<Wait> {
        Some(match self.error.kind() {
            ErrorKind::TimedOut(Stage::Pool) if self.has_connections => Wait::Pool,
            ErrorKind::TimedOut(Stage::Pool | Stage::Connect) => Wait::Login,
            ErrorKind::TimedOut(Stage::FirstQuery) => Wait::Queue,
            _ if !self.error.is_rejected_login() => return None,
            _ if self.is_outside && self.has_connections => Wait::PoolWithoutLogins,
            _ => Wait::IdleConnection,
        })
    }
}

/// Returns the ping that is due, if any.
pub(crate) fn next_ping(wait: Wait, pings: Pings) -> Option<Ping> {
    use Wait::{IdleConnection, Login, Pool, PoolWithoutLogins, Queue};
    match (wait, pings.has_idle_connection, pings.waiting) {
        // Each of these pings closes a silent connection, so the size of the pool limits them.
        (Pool, true, _) if pings.are_silent => Some(Ping::Direct),
        (_, _, MAX_PINGS..) => None,
        // Under overload a ping times out as often as a request, so several must wait at once. A
        // slow server gets no new series of them, but one that has begun continues.
        (Pool | PoolWithoutLogins, false, _) | (Login, false, 2..) => Some(Ping::InPool),
        (Queue, _, 0) | (Queue, false, 2..) => Some(Ping::InPooler),
        // Unlike a run, a ping leaves the pool enough time to finish a slow login.
        (Pool | PoolWithoutLogins | IdleConnection, true, 0) | (Login, _, 0) => Some(Ping::Direct),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_direct_evidence_is_an_outage() {
        use ErrorKind::{
            Code, Credentials, Ended, NoDatabase, NotReady, PoolClosed, Refused, TimedOut,
            TooManyConnections, Unreachable,
        };
        // With an empty pool, and with one that has connections.
        for (kind, expected) in [
            (TimedOut(Stage::Pool), [false, false]),
            (TimedOut(Stage::FirstQuery), [false, false]),
            (TooManyConnections, [false, false]),
            (Credentials, [true, false]),
            (Code("XX000".into()), [true, false]),
            (TimedOut(Stage::Connect), [true, true]),
            (TimedOut(Stage::Query), [true, true]),
            (Refused, [true, true]),
            (Unreachable, [true, true]),
            (Ended, [true, true]),
            (NotReady, [true, true]),
            (NoDatabase, [true, true]),
            (PoolClosed, [true, true]),
        ] {
            let found = [false, true].map(|has_connections| {
                let failure = Failure {
                    error: ServerError::new(kind.clone()).of_login(),
                    is_outside: false,
                    has_connections,
                };
                failure.is_outage(Excuses {
                    silence: false,
                    rejection: true,
                })
            });
            assert_eq!(found, expected, "{kind:?}");
        }
    }

    #[test]
    fn each_excuse_covers_only_its_own_error() {
        const SILENCE: ErrorKind = ErrorKind::TimedOut(Stage::Connect);
        const REJECTION: ErrorKind = ErrorKind::Credentials;
        for (kind, is_outside, silence, rejection, is_outage) in [
            (SILENCE, true, true, false, false),
            (SILENCE, true, false, true, true),
            (REJECTION, false, false, true, false),
            (REJECTION, false, true, false, true),
            // The pool is full, so it needs no login.
            (REJECTION, true, false, false, false),
            (ErrorKind::Refused, true, true, true, true),
        ] {
            let failure = Failure {
                error: ServerError::new(kind).of_login(),
                is_outside,
                has_connections: true,
            };
            let excuses = Excuses { silence, rejection };
            assert_eq!(
                failure.is_outage(excuses),
                is_outage,
                "{failure:?} {excuses:?}"
            );
        }
    }

    #[test]
    fn pings_by_what_the_run_was_waiting_for() {
        use Ping::{Direct, InPool, InPooler};
        use Wait::{IdleConnection, Login, Pool, PoolWithoutLogins, Queue};
        // With none, one and two pings that are waiting.
        for (wait, has_idle_connection, are_silent, expected) in [
            (Pool, false, false, [Some(InPool); 3]),
            (Pool, true, false, [Some(Direct), None, None]),
            (Pool, true, true, [Some(Direct); 3]),
            (PoolWithoutLogins, false, true, [Some(InPool); 3]),
            (PoolWithoutLogins, true, true, [Some(Direct), None, None]),
            // Each of these pings would be another failed login.
            (IdleConnection, false, true, [None; 3]),
            (IdleConnection, true, true, [Some(Direct), None, None]),
            (Login, false, true, [Some(Direct), None, Some(InPool)]),
            (Login, true, true, [Some(Direct), None, None]),
            (Queue, false, true, [Some(InPooler), None, Some(InPooler)]),
            (Queue, true, true, [Some(InPooler), None, None]),
        ] {
            let next = |waiting| {
                let pings = Pings {
                    waiting,
                    has_idle_connection,
                    are_silent,
                };
                next_ping(wait, pings)
            };
            assert_eq!(
                [0, 1, 2].map(next),
                expected,
                "{wait:?} {has_idle_connection}"
            );
            let without_queue = expected[2].filter(|ping| *ping == Direct);
            assert_eq!(next(MAX_PINGS), without_queue);
        }
    }
}
