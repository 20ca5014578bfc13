//! What the errors of the client mean.

use async_nats::{ConnectError, ConnectErrorKind, PublishError, SubscribeError};
use health_checks::server::{ErrorKind, ServerError, Stage};
use thiserror::Error;

/// Why a message was not delivered.
#[derive(Debug, Error)]
pub(crate) enum ClientError {
    #[error("cannot connect")]
    Connect(#[from] ConnectError),
    #[error("the service's client is not connected")]
    Disconnected,
    #[error("cannot subscribe to an inbox")]
    Subscribe(#[from] SubscribeError),
    #[error("cannot publish to an inbox")]
    Publish(#[from] PublishError),
    #[error("the connection ended before the message came back")]
    Lost,
}

/// What a run waits for.
pub(crate) const ANSWER: Stage = Stage::Answer;

pub(crate) fn server_error(failure: ClientError) -> ServerError {
    ServerError::with_error(classify(&failure), failure)
}

fn classify(failure: &ClientError) -> ErrorKind {
    match failure {
        ClientError::Connect(error) => match error.kind() {
            ConnectErrorKind::Authentication | ConnectErrorKind::AuthorizationViolation => {
                ErrorKind::Credentials
            }
            ConnectErrorKind::TimedOut => ErrorKind::TimedOut(Stage::Connect),
            ConnectErrorKind::Dns => ErrorKind::Unreachable,
            ConnectErrorKind::Tls => ErrorKind::Tls,
            _ => ErrorKind::Refused,
        },
        ClientError::Disconnected => {
            ErrorKind::Specific("client is not connected; check the server and the network")
        }
        ClientError::Lost => ErrorKind::Ended,
        ClientError::Subscribe(_) | ClientError::Publish(_) => {
            ErrorKind::Specific("client is closed; check whether the service has drained it")
        }
    }
}

#[cfg(test)]
mod tests {
    use health_core::{Status, model::Cause};

    use super::*;

    #[test]
    fn each_failure_has_a_remedy() {
        use ConnectErrorKind as Kind;
        let connect =
            |kind| ClientError::Connect(ConnectError::with_source(kind, "swordfish at db01"));
        for (failure, cause, words) in [
            (
                connect(Kind::Authentication),
                Cause::Reported,
                "credentials",
            ),
            (
                connect(Kind::AuthorizationViolation),
                Cause::Reported,
                "credentials",
            ),
            (connect(Kind::TimedOut), Cause::Timeout, "in time"),
            (connect(Kind::Dns), Cause::Reported, "cannot be reached"),
            (connect(Kind::Tls), Cause::Reported, "no TLS connection"),
            (connect(Kind::Io), Cause::Reported, "start it"),
            (connect(Kind::MaxReconnects), Cause::Reported, "start it"),
            (ClientError::Disconnected, Cause::Reported, "not connected"),
            (ClientError::Lost, Cause::Reported, "closed the connection"),
        ] {
            let outcome = server_error(failure).outcome("nats");
            assert_eq!(outcome.status(), Status::Unhealthy, "{outcome:?}");
            assert_eq!(outcome.cause(), cause, "{outcome:?}");
            assert!(outcome.message().contains(words), "{outcome:?}");
            assert!(!outcome.message().contains("swordfish"));
            assert!(outcome.error().is_some());
        }
    }
}
