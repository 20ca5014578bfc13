//! The one table of what each kind of error means: for the connection that has had it, for the
//! other connections if a login has had it, and for a retry. Pure.

use crate::error::{ErrorKind, ServerError};

/// What becomes of a connection whose request has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Connection {
    /// The server has only refused the request.
    Kept,
    Closed,
}

/// What the error of a new login says about the connections that are open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AtLogin {
    /// The server has turned the login away, and may still serve them.
    Rejection,
    /// The same, because it has no room for another connection.
    Limit,
    /// The server is down or stopping, or has lost the database.
    Outage,
    /// Nothing: no server has responded, or the client has failed.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Retry {
    Soon,
    /// The error lasts until an operator acts.
    Pointless,
}

impl ErrorKind {
    #[allow(clippy::match_same_arms, reason = "each row has its own reason")]
    fn meaning(&self) -> (Connection, AtLogin, Retry) {
        use AtLogin::{Limit, Outage, Rejection, Unknown};
        use Connection::{Closed, Kept};
        use Retry::{Pointless, Soon};
        match self {
            Self::Credentials => (Closed, Rejection, Pointless),
            Self::Tls => (Closed, Rejection, Soon),
            Self::Permission | Self::DatabaseDenied => (Kept, Rejection, Pointless),
            // Servers and poolers have many errors for a login, so an unknown one is a rejection.
            Self::Code(_)
            | Self::Cancelled
            | Self::Locked
            | Self::NoTable
            | Self::InTransaction
            | Self::Unsupported => (Kept, Rejection, Soon),
            // The lookup may have failed instead of the server, and open connections need none.
            Self::LookupFailed => (Kept, Rejection, Soon),
            // At `maxclients`, Redis closes a new connection, and its client drops the reason.
            Self::TooManyConnections | Self::LoginClosed => (Closed, Limit, Soon),
            Self::NoDatabase => (Kept, Outage, Pointless),
            Self::Refused | Self::NotReady => (Closed, Outage, Soon),
            Self::Unreachable
            | Self::TimedOut(_)
            | Self::Ended
            | Self::UnexpectedAnswer
            | Self::Specific(_)
            | Self::Pool
            | Self::PoolBusy
            | Self::PoolStuck(_)
            | Self::PoolClosed
            | Self::Other => (Closed, Unknown, Soon),
        }
    }

    /// Whether a connection can take another request after this error.
    pub(crate) fn keeps_connection(&self) -> bool {
        self.meaning().0 == Connection::Kept
    }

    pub(crate) fn at_login(&self) -> AtLogin {
        self.meaning().1
    }

    /// Returns whether the error lasts until an operator acts, so that a quick retry is pointless.
    pub fn is_permanent(&self) -> bool {
        self.meaning().2 == Retry::Pointless
    }
}

impl ServerError {
    /// Whether the server has refused one request of an open connection.
    #[doc(hidden)]
    pub fn is_refused_request(&self) -> bool {
        self.kind().keeps_connection() && !self.is_of_login()
    }

    /// Whether the server has turned a new login away, and may still serve its open connections.
    /// With Redis and with TLS 1.3, a new connection may learn that only at its first request.
    #[doc(hidden)]
    pub fn is_rejected_login(&self) -> bool {
        matches!(self.kind().at_login(), AtLogin::Rejection | AtLogin::Limit)
            && !self.is_refused_request()
    }

    /// Whether the caller should back off after this error. On a server without free connections,
    /// each further attempt would cost a process.
    #[doc(hidden)]
    pub fn is_refusal(&self) -> bool {
        self.kind().is_permanent() || self.kind().at_login() == AtLogin::Limit
    }

    /// Whether the database is gone, or even an open connection may no longer use it.
    #[doc(hidden)]
    pub fn is_lost_database(&self) -> bool {
        match self.kind() {
            ErrorKind::NoDatabase => true,
            ErrorKind::DatabaseDenied => !self.is_of_login(),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Stage;

    #[test]
    fn any_error_of_a_login_but_an_outage_is_a_rejection() {
        for (kind, of_login, of_query) in [
            (ErrorKind::Credentials, true, true),
            (ErrorKind::Tls, true, true),
            (ErrorKind::Permission, true, false),
            (ErrorKind::DatabaseDenied, true, false),
            (ErrorKind::TooManyConnections, true, true),
            (ErrorKind::LoginClosed, true, true),
            (ErrorKind::LookupFailed, true, false),
            (ErrorKind::Code("XX000".into()), true, false),
            (ErrorKind::NotReady, false, false),
            (ErrorKind::NoDatabase, false, false),
            (ErrorKind::Refused, false, false),
            (ErrorKind::Unreachable, false, false),
            (ErrorKind::TimedOut(Stage::Connect), false, false),
            (ErrorKind::Ended, false, false),
            (ErrorKind::PoolClosed, false, false),
        ] {
            let error = ServerError::new(kind.clone());
            assert_eq!(error.is_rejected_login(), of_query, "{kind:?}");
            assert_eq!(error.of_login().is_rejected_login(), of_login, "{kind:?}");
        }
    }

    #[test]
    fn a_denied_login_does_not_show_that_the_database_is_lost() {
        for (kind, of_login, of_query) in [
            (ErrorKind::NoDatabase, true, true),
            (ErrorKind::DatabaseDenied, false, true),
            (ErrorKind::Permission, false, false),
        ] {
            let error = ServerError::new(kind.clone());
            assert_eq!(error.is_lost_database(), of_query, "{kind:?}");
            assert_eq!(error.of_login().is_lost_database(), of_login, "{kind:?}");
        }
    }
}
