//! Converts the errors of the client, and decides which are retried.

use std::error::Error as StdError;
use std::iter::successors;

use etcd_client::Error;
use health_connection::{ErrorKind, ServerError, Stage};
use health_core::BoxError;
use tonic::{Code, Status};

use crate::NAME;

pub(crate) fn server_error(error: Error) -> ServerError {
    let kind = match &error {
        _ if is_broken(&error) => ErrorKind::Unreachable,
        Error::GRpcStatus(status) if is_timeout(status) => ErrorKind::TimedOut(Stage::Answer),
        Error::GRpcStatus(status) => ErrorKind::Code(format!("{:?}", status.code())),
        _ => ErrorKind::Other,
    };
    let words = match &error {
        Error::GRpcStatus(status) if status.source().is_none() => status.message().to_owned(),
        Error::GRpcStatus(status) => root_cause(status),
        Error::TransportError(error) => root_cause(error),
        other => other.to_string(),
    };
    ServerError::new(kind).with_error(error).quoting(words)
}

pub(crate) fn adapter_error(error: Error) -> BoxError {
    server_error(error).into_error(NAME)
}

/// The words of the operating system or of rustls. The errors around them only say "transport
/// error".
fn root_cause(error: &(dyn StdError + 'static)) -> String {
    let causes = successors(Some(error), |error| (*error).source());
    causes.last().unwrap_or(error).to_string()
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

/// Whether the revision is older than the last compaction.
#[cfg(feature = "cluster")]
pub(crate) fn is_compacted(error: &Error) -> bool {
    code(error) == Some(Code::OutOfRange) && error.to_string().contains("has been compacted")
}

/// Whether the token has expired, or is older than a change of users or roles.
pub(crate) fn is_stale_token(error: &Error) -> bool {
    code(error) == Some(Code::Unauthenticated)
        || ["revision of auth store is old", "revision in header is old"]
            .iter()
            .any(|words| error.to_string().contains(words))
}

/// Whether this member does not serve the request, although another one may: it is a learner, or
/// does not know the cluster's version yet. Since version 3.6 etcd reports both as
/// `FailedPrecondition` instead of `Unavailable`.
pub(crate) fn is_wrong_member(error: &Error) -> bool {
    ["rpc not supported for learner", "etcdserver: not capable"]
        .iter()
        .any(|words| error.to_string().contains(words))
}

/// Whether the error lasts until an operator acts.
#[cfg(feature = "cluster")]
pub(crate) fn is_permanent(error: &Error) -> bool {
    match code(error) {
        _ if is_broken(error) || is_wrong_member(error) => false,
        Some(
            Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::Unauthenticated
            | Code::PermissionDenied,
        ) => true,
        Some(_) => error.to_string().contains("space exceeded"),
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
        _ if is_wrong_member(error) => Some(Retry::Later),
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
        Error::GRpcStatus(status) => status.source().is_some() && !is_timeout(status),
        _ => false,
    }
}

fn code(error: &Error) -> Option<Code> {
    match error {
        Error::GRpcStatus(status) => Some(status.code()),
        _ => None,
    }
}

fn is_timeout(status: &Status) -> bool {
    match status.code() {
        Code::DeadlineExceeded | Code::Aborted => true,
        // This is how a client reports its own timeout.
        Code::Cancelled => status.message().to_lowercase().contains("timeout"),
        Code::Unavailable => status.message().contains("timed out"),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_quoted() {
        let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        for (status, message) in [
            (
                Status::cancelled("Timeout expired"),
                "etcd did not respond in time: Timeout expired",
            ),
            (
                Status::unavailable("etcdserver: request timed out"),
                "etcd did not respond in time: etcdserver: request timed out",
            ),
            (
                Status::unavailable("etcdserver: no leader"),
                "etcd responded with Unavailable: etcdserver: no leader",
            ),
            (
                Status::from_error(refused.into()),
                "etcd cannot be reached: connection refused",
            ),
        ] {
            assert_eq!(server_error(status.into()).outcome(NAME).message(), message);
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
            (
                Status::failed_precondition("etcdserver: rpc not supported for learner"),
                (Some(Retry::Later), false),
            ),
            (
                Status::failed_precondition("etcdserver: not capable"),
                (Some(Retry::Later), false),
            ),
            (
                Status::failed_precondition("etcdserver: lease already exists"),
                (None, true),
            ),
        ] {
            let error = Error::GRpcStatus(status);
            assert_eq!((retry(&error), is_permanent(&error)), expected, "{error}");
        }
    }
}
