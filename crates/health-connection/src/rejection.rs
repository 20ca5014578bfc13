//! Decides what the error of a new login means for the connections that are open.
//!
//! An error that a server sends to a new login only degrades a check while an open connection still
//! responds, for at most 30 minutes. Servers and poolers have many such errors, so this module
//! lists the outages instead.

use std::time::{Duration, Instant};

use health_core::integration::{Redaction, emit};

use crate::error::{ErrorKind, ServerError};

/// How long the open connections count while logins are rejected. It is the default lifetime of a
/// connection in an sqlx pool, so by then a service with such a pool cannot query either.
pub(crate) const MAX_REJECTION_TIME: Duration = Duration::from_mins(30);

impl ServerError {
    /// Whether the server has turned a new login away, and may still serve its open connections.
    #[doc(hidden)]
    #[allow(clippy::match_same_arms, reason = "each arm has its own reason")]
    pub fn is_rejected_login(&self) -> bool {
        use ErrorKind::{
            Credentials, Ended, NoDatabase, NotReady, Other, Pool, PoolClosed, Refused, Specific,
            TimedOut, Tls, TooManyConnections, UnexpectedAnswer, Unreachable,
        };
        match self.kind() {
            // The server is stopping, has lost the database, or cannot serve the check.
            NotReady | NoDatabase | Specific(_) => false,
            // No server has responded.
            Refused | Unreachable | TimedOut(_) | Ended | UnexpectedAnswer => false,
            // The client has failed.
            Pool | PoolClosed | Other => false,
            // With Redis and with TLS 1.3, a new connection may get these at its first request.
            Credentials | Tls | TooManyConnections => true,
            _ => self.is_of_login,
        }
    }

    /// Whether the database is gone, or even an open connection may no longer use it.
    #[doc(hidden)]
    pub fn is_lost_database(&self) -> bool {
        match self.kind() {
            ErrorKind::NoDatabase => true,
            ErrorKind::DatabaseDenied => !self.is_of_login,
            _ => false,
        }
    }

    /// Describes a rejected login at the server called `name`, after an open connection has
    /// responded.
    #[doc(hidden)]
    pub fn warning(&self, name: &str) -> String {
        format!("open connections still work, but {}", self.message(name))
    }

    /// Logs the [`warning`](Self::warning).
    #[doc(hidden)]
    pub fn log_warning(&self, name: &str) {
        log_warning(&self.warning(name));
    }
}

pub(crate) fn log_warning(warning: &str) {
    emit::warn!("{}", Redaction::default().line(warning));
}

/// The time for which a server has been rejecting logins. Reset it to the default once the server
/// accepts logins again.
#[derive(Clone, Copy, Debug, Default)]
pub struct RejectionPeriod {
    since: Option<Instant>,
}

impl RejectionPeriod {
    /// Records a rejected login, and returns whether the open connections still count.
    pub fn tolerates(&mut self, now: Instant) -> bool {
        now < *self.since.get_or_insert(now) + MAX_REJECTION_TIME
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
