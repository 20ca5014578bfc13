//! What the errors of the client mean.

use std::error::Error as _;
use std::fmt::Display;
use std::io;

use async_nats::{ConnectError, ConnectErrorKind, PublishError, SubscribeError};
use health_connection::{ErrorKind, ServerError, Stage};
use thiserror::Error;

/// Why a message was not delivered.
#[derive(Debug, Error)]
pub(crate) enum ClientError {
    #[error("the service's client is not connected")]
    Disconnected,
    #[error("cannot subscribe to an inbox: {0}")]
    Subscribe(#[from] SubscribeError),
    #[error("cannot publish to an inbox: {0}")]
    Publish(#[from] PublishError),
    #[error("the connection ended before the message arrived")]
    Lost,
}

pub(crate) fn server_error(error: ClientError) -> ServerError {
    match error {
        ClientError::Lost => ServerError::new(ErrorKind::Ended),
        other => client_error(other),
    }
}

pub(crate) fn client_error(error: impl Display) -> ServerError {
    ServerError::new(ErrorKind::Other).quoting(error)
}

pub(crate) fn connect_error(error: &ConnectError) -> ServerError {
    let io = error
        .source()
        .and_then(|source| source.downcast_ref::<io::Error>());
    let cause = error.source().unwrap_or(error);
    // The client has no kind for the limit of a server or of an account.
    let is_at_limit = cause.to_string().contains("connections exceeded");

    let kind = match error.kind() {
        ConnectErrorKind::Authentication | ConnectErrorKind::AuthorizationViolation => {
            ErrorKind::Credentials
        }
        ConnectErrorKind::TimedOut => ErrorKind::TimedOut(Stage::Connect),
        ConnectErrorKind::Dns => ErrorKind::Unreachable,
        ConnectErrorKind::Tls => ErrorKind::Tls,
        _ if is_at_limit => ErrorKind::TooManyConnections,
        _ if cause.is::<async_nats::ServerError>() => ErrorKind::Code("an error".to_owned()),
        _ => io.map_or(ErrorKind::Other, ErrorKind::from_io),
    };
    ServerError::new(kind).quoting(cause)
}

#[cfg(test)]
mod tests {
    use async_nats::rustls;

    use super::*;

    #[test]
    fn errors_are_quoted() {
        let io = |error: io::Error| connect_error(&error.into());
        let text = |text| connect_error(&ConnectError::with_source(ConnectErrorKind::Io, text));
        for (error, message) in [
            (
                io(io::ErrorKind::ConnectionRefused.into()),
                "nats is not accepting connections: connection refused",
            ),
            (
                io(io::Error::other(rustls::Error::DecryptError)),
                "nats has no TLS connection: cannot decrypt peer's message",
            ),
            (
                text("maximum connections exceeded"),
                "nats has reached its connection limit: maximum connections exceeded",
            ),
            (
                text("expected INFO, got nothing"),
                "nats cannot be checked: expected INFO, got nothing",
            ),
            (
                server_error(ClientError::Disconnected),
                "nats cannot be checked: the service's client is not connected",
            ),
            (
                server_error(ClientError::Lost),
                "nats closed the connection",
            ),
        ] {
            assert_eq!(error.outcome("nats").message(), message);
        }
    }
}
