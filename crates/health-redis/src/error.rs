//! Converts the errors of the client.

use std::error::Error;
use std::io;
use std::sync::Arc;

use health_connection::{ErrorKind, ServerError, Stage};
use health_core::BoxError;
use redis::RedisError;

use crate::NAME;

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
pub(crate) fn server_error(error: RedisError) -> ServerError {
    if let Some(code) = error.code() {
        let is_auth = error.kind() == redis::ErrorKind::AuthenticationFailed;
        return error_reply(code, error.detail().unwrap_or_default(), is_auth);
    }
    let kind = match error.kind() {
        _ if error.is_timeout() => ErrorKind::TimedOut(Stage::Query),
        _ if error.is_connection_refusal() => ErrorKind::Refused,
        redis::ErrorKind::AuthenticationFailed => ErrorKind::Credentials,
        redis::ErrorKind::Io if error.is_connection_dropped() => ErrorKind::Ended,
        redis::ErrorKind::Io if is_tls_error(&error) => ErrorKind::Tls,
        redis::ErrorKind::Io | redis::ErrorKind::ClusterConnectionNotFound => {
            ErrorKind::Unreachable
        }
        redis::ErrorKind::Parse | redis::ErrorKind::UnexpectedReturnType => {
            ErrorKind::UnexpectedAnswer
        }
        _ => ErrorKind::Other,
    };
    ServerError::new(kind).quoting(without_arguments(&error.to_string()))
}

/// Whether rustls caused the error. With TLS 1.3, a server rejects a client certificate only after
/// the handshake, so the first command gets that error.
fn is_tls_error(error: &RedisError) -> bool {
    error
        .source()
        .and_then(|source| source.downcast_ref::<Arc<dyn Error + Send + Sync>>())
        .and_then(|source| source.downcast_ref::<io::Error>())
        .is_some_and(|error| ErrorKind::from_io(error) == ErrorKind::Tls)
}

/// Converts an error of the service's `MultiplexedConnection`, and adds the remedy if the
/// connection is closed.
pub(crate) fn multiplexed_error(error: RedisError) -> ServerError {
    let words = error.to_string();
    match server_error(error) {
        error if *error.kind() == ErrorKind::Ended => error.quoting(format_args!(
            "{words}; a `MultiplexedConnection` never reconnects, so use a `ConnectionManager`"
        )),
        error => error,
    }
}

/// Converts the error of a lookup through sentinels. The client does not say whether a sentinel or
/// the server has failed.
#[cfg(feature = "sentinel")]
pub(crate) fn lookup_error(error: ServerError) -> ServerError {
    use ErrorKind::{Other, Refused, TimedOut, Unreachable};

    match error {
        error if matches!(error.kind(), Refused | Unreachable | TimedOut(_) | Other) => error
            .with_kind(ErrorKind::LookupFailed)
            .described_as("cannot be found through its sentinels"),
        error => error,
    }
}

/// `is_auth` says that the server has sent the error in reply to `AUTH`.
fn error_reply(code: &str, words: &str, is_auth: bool) -> ServerError {
    let words = without_arguments(words);
    let kind = match code {
        "NOAUTH" | "WRONGPASS" | "DENIED" => ErrorKind::Credentials,
        "NOPERM" => ErrorKind::Permission,
        "ERR" if words.starts_with("max number of clients") => ErrorKind::TooManyConnections,
        _ if is_auth => ErrorKind::Credentials,
        _ => return ServerError::new(ErrorKind::Code(code.to_owned())).quoting(words),
    };
    ServerError::new(kind).quoting(format_args!("{code} {words}"))
}

/// Redis repeats the arguments of an unknown command. Those of `AUTH` and `HELLO` contain the
/// password.
fn without_arguments(words: &str) -> &str {
    let split = words.split_once(", with args beginning with");
    split.map_or(words, |(before, _)| before)
}

#[cfg(feature = "deadpool")]
pub(crate) fn pool_error(
    error: deadpool_redis::PoolError,
    convert: fn(RedisError) -> ServerError,
    has_connections: bool,
) -> ServerError {
    use deadpool_redis::{PoolError, TimeoutType};

    let kind = match error {
        PoolError::Backend(error) if has_connections => return pool_login_error(convert(error)),
        PoolError::Backend(error) => return convert(error),
        PoolError::Closed => ErrorKind::PoolClosed,
        PoolError::Timeout(TimeoutType::Wait) => ErrorKind::TimedOut(Stage::Pool),
        PoolError::Timeout(_) => ErrorKind::TimedOut(Stage::Connect),
        _ => ErrorKind::Pool,
    };
    ServerError::new(kind).with_error(error)
}

/// Converts the error of a new connection while all connections of the pool are in use. It is
/// unknown whether the pool's connections still work, so the message names both possible causes.
#[cfg(feature = "deadpool")]
pub(crate) fn pool_login_error(error: ServerError) -> ServerError {
    match error {
        error if *error.kind() == ErrorKind::Ended => ServerError::new(ErrorKind::LoginClosed)
            .described_as(
                "closes new connections: it is at maxclients, or it is down behind a proxy",
            ),
        error => error,
    }
}

pub(crate) fn adapter_error(error: ServerError) -> BoxError {
    error.into_error(NAME)
}

/// `None` if the user may not send the command, or the server does not support it.
pub(crate) fn unless_refused<T>(
    response: Result<T, ServerError>,
) -> Result<Option<T>, ServerError> {
    match response {
        Err(error) if error.is_refused_request() => Ok(None),
        response => response.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_quoted() {
        let reply =
            |code: &str, words: &str| redis::make_extension_error(code.into(), Some(words.into()));
        let io = |kind: io::ErrorKind| RedisError::from(io::Error::from(kind));
        for (error, message) in [
            (
                io(io::ErrorKind::TimedOut),
                "redis did not respond to the query in time: timed out",
            ),
            (
                io(io::ErrorKind::BrokenPipe),
                "redis closed the connection: broken pipe",
            ),
            (
                io(io::ErrorKind::HostUnreachable),
                "redis cannot be reached: host unreachable",
            ),
            (
                reply("NOAUTH", "Authentication required."),
                "redis rejected the login: NOAUTH Authentication required.",
            ),
            (
                reply("NOPERM", "No access"),
                "redis denied permission: NOPERM No access",
            ),
            (
                reply("BUSY", "Redis is busy"),
                "redis responded with BUSY: Redis is busy",
            ),
            (
                reply(
                    "ERR",
                    "unknown command 'AUTH', with args beginning with: 'swordfish'",
                ),
                "redis responded with ERR: unknown command 'AUTH'",
            ),
        ] {
            assert_eq!(server_error(error).outcome(NAME).message(), message);
        }
    }
}
