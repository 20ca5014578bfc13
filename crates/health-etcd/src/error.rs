//! What the errors of the client mean, with the remedy.

use std::error::Error as _;

use etcd_client::Error;
use health_checks::server::{ErrorKind, ServerError, Stage};
use tonic::{Code, Status};

/// What a call waits for.
pub(crate) const ANSWER: Stage = Stage::Answer;
pub(crate) const NO_LEADER: &str = "has no leader; check its members and the network between them";
pub(crate) const NO_SPACE: &str = "has used its space quota (NOSPACE) and refuses writes; compact and defragment it, disarm the alarm, and set --auto-compaction-retention";

const TIMED_OUT: ErrorKind = ErrorKind::TimedOut(ANSWER);
const UNREACHABLE: ErrorKind =
    ErrorKind::Specific("cannot be reached; start it, or correct its address");
const WRONG_CREDENTIALS: ErrorKind =
    ErrorKind::Specific("rejects the credentials; correct user and password");

pub(crate) fn server_error(error: Error) -> ServerError {
    ServerError::with_error(classify(&error), error)
}

fn classify(error: &Error) -> ErrorKind {
    match error {
        _ if is_broken(error) => UNREACHABLE,
        Error::GRpcStatus(status) => classify_status(status),
        Error::InvalidArgs(_) | Error::InvalidUri(_) => ErrorKind::Specific(
            "has an invalid endpoint; correct it (https:// needs TLS enabled in the crate `etcd-client`)",
        ),
        _ => ErrorKind::Code("an error".to_owned()),
    }
}

/// Whether the user lacks the permission. The server has answered then.
pub(crate) fn is_permission_denied(error: &Error) -> bool {
    code(error) == Some(Code::PermissionDenied)
}

/// Whether the lease to grant exists already.
pub(crate) fn is_existing_lease(error: &Error) -> bool {
    code(error) == Some(Code::FailedPrecondition)
        && error.to_string().contains("lease already exists")
}

/// Whether the lease to revoke does not exist.
pub(crate) fn is_not_found(error: &Error) -> bool {
    code(error) == Some(Code::NotFound)
}

/// Whether the token has expired, or is older than a change of users or roles.
pub(crate) fn is_stale_token(error: &Error) -> bool {
    code(error) == Some(Code::Unauthenticated)
        || ["revision of auth store is old", "revision in header is old"]
            .iter()
            .any(|words| error.to_string().contains(words))
}

/// Whether the error lasts until an operator acts.
#[cfg(feature = "cluster")]
pub(crate) fn is_permanent(error: &Error) -> bool {
    match code(error) {
        _ if is_broken(error) => false,
        Some(
            Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::Unauthenticated
            | Code::PermissionDenied,
        ) => true,
        Some(_) => classify(error) == ErrorKind::Specific(NO_SPACE),
        None => matches!(error, Error::InvalidArgs(_) | Error::InvalidUri(_)),
    }
}

/// How a call continues after a failed attempt.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Retry {
    /// The member is down.
    Now,
    /// The member cannot serve, perhaps because of an election.
    Later,
    /// Only an attempt that was already sent can report the result.
    AwaitOthers,
}

/// `None` if every member would give the same response.
pub(crate) fn retry(error: &Error) -> Option<Retry> {
    if is_broken(error) {
        return Some(Retry::Now);
    }
    match code(error)? {
        // etcd reports a proposal that Raft has dropped as `Unknown`.
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown => {
            Some(Retry::Later)
        }
        Code::Aborted => Some(Retry::AwaitOthers),
        _ => None,
    }
}

/// Whether the connection failed. A status that the server sent has no source. One that the client
/// made from an error of its own has a source.
pub(crate) fn is_broken(error: &Error) -> bool {
    match error {
        Error::IoError(_) | Error::TransportError(_) => true,
        Error::GRpcStatus(status) => {
            status.source().is_some() && classify_status(status) != TIMED_OUT
        }
        _ => false,
    }
}

fn code(error: &Error) -> Option<Code> {
    match error {
        Error::GRpcStatus(status) => Some(status.code()),
        _ => None,
    }
}

fn classify_status(status: &Status) -> ErrorKind {
    let mentions = |words: &str| status.message().contains(words);
    ErrorKind::Specific(match status.code() {
        Code::DeadlineExceeded | Code::Aborted => return TIMED_OUT,
        // This is how a client reports its own timeout.
        Code::Cancelled if mentions("imeout") => return TIMED_OUT,
        Code::Unavailable if mentions("no leader") || mentions("leader changed") => NO_LEADER,
        Code::Unavailable if mentions("timed out") => return TIMED_OUT,
        Code::Unavailable if mentions("learner") => {
            "member is a learner and serves no reads; promote it, or use another member"
        }
        Code::Unavailable => return UNREACHABLE,
        Code::InvalidArgument if mentions("authentication failed") => return WRONG_CREDENTIALS,
        Code::InvalidArgument if mentions("user name is empty") => {
            "requires a user and a password; give them"
        }
        Code::FailedPrecondition if mentions("authentication is not enabled") => {
            "has no authentication; give no user, or enable it"
        }
        Code::Unauthenticated => return WRONG_CREDENTIALS,
        Code::PermissionDenied => {
            return ErrorKind::Permission(
                "grant its role the keys with `etcdctl role grant-permission`",
            );
        }
        Code::ResourceExhausted if mentions("space exceeded") => NO_SPACE,
        Code::ResourceExhausted => "has too many requests; check its load",
        _ => return ErrorKind::Code("an error".to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use health_core::model::Cause;

    use super::*;

    #[test]
    fn each_error_has_a_remedy() {
        for (code, message, words) in [
            (Code::DeadlineExceeded, "", "in time"),
            (Code::Cancelled, "Timeout expired", "in time"),
            (
                Code::Unavailable,
                "etcdserver: request timed out",
                "in time",
            ),
            (Code::Unavailable, "etcdserver: no leader", "no leader"),
            (
                Code::Unavailable,
                "etcdserver: rpc not supported for learner",
                "promote it",
            ),
            (Code::Unavailable, "tcp connect error", "cannot be reached"),
            (
                Code::InvalidArgument,
                "etcdserver: authentication failed, invalid user ID or password",
                "rejects the credentials",
            ),
            (
                Code::InvalidArgument,
                "etcdserver: user name is empty",
                "requires a user",
            ),
            (
                Code::FailedPrecondition,
                "etcdserver: authentication is not enabled",
                "give no user",
            ),
            (
                Code::Unauthenticated,
                "etcdserver: invalid auth token",
                "rejects the credentials",
            ),
            (Code::PermissionDenied, "", "grant its role"),
            (
                Code::ResourceExhausted,
                "etcdserver: mvcc: database space exceeded",
                "space quota",
            ),
            (
                Code::ResourceExhausted,
                "etcdserver: too many requests",
                "its load",
            ),
            (Code::InvalidArgument, "?", "see the log"),
            (Code::Unknown, "user alice has swordfish", "see the log"),
        ] {
            let error = Error::GRpcStatus(Status::new(code, message));
            let outcome = server_error(error).outcome("etcd");
            assert!(outcome.message().contains(words), "{outcome:?}");
        }
    }

    #[test]
    #[cfg(feature = "cluster")]
    fn errors_are_retried_or_permanent() {
        for (status, expected) in [
            (
                Status::unavailable("no leader"),
                (Some(Retry::Later), false),
            ),
            (Status::aborted(""), (Some(Retry::AwaitOthers), false)),
            (
                Status::resource_exhausted("too many requests"),
                (None, false),
            ),
            (Status::resource_exhausted("space exceeded"), (None, true)),
            (Status::permission_denied(""), (None, true)),
        ] {
            let error = Error::GRpcStatus(status);
            assert_eq!((retry(&error), is_permanent(&error)), expected, "{error}");
        }
    }

    #[test]
    fn the_message_does_not_repeat_the_error() {
        let error = Error::InvalidArgs("swordfish".to_owned());
        let outcome = server_error(error).outcome("etcd");
        assert_eq!(outcome.cause(), Cause::Reported);
        assert!(!outcome.message().contains("swordfish"));
        assert!(outcome.error().is_some());
        let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        assert_eq!(classify(&Error::IoError(refused)), UNREACHABLE);
    }
}
