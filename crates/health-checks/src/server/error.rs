//! Errors of servers: a public message with the remedy, and the private error for the log.

use std::borrow::Cow;
use std::future::Future;
use std::io;
use std::time::Instant;

use health_core::{BoxError, Outcome};

use tokio::time::timeout_at;

use crate::clock;

/// What went wrong. There is one kind for each remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The connection was refused.
    Refused,
    /// The host was not found, or the network does not reach it.
    Unreachable,
    /// The server rejects the user, the password or this host.
    Credentials,
    /// The database does not exist.
    NoDatabase,
    /// The server has reached a limit of connections; the text names its setting.
    TooManyConnections(&'static str),
    /// The server is starting, shutting down or recovering.
    NotReady,
    /// The server closed the connection.
    Ended,
    /// The server cancelled the query.
    Cancelled,
    /// The server stopped waiting for a lock.
    Locked,
    /// The user lacks a privilege; the text says what grants it.
    Permission(&'static str),
    /// The TLS handshake failed.
    Tls,
    /// The response does not follow the protocol of the server.
    UnexpectedAnswer,
    /// The service closed the pool.
    PoolClosed,
    /// Another error of the pool.
    Pool,
    /// There was no result in time.
    TimedOut(Stage),
    /// Another error of the server, with its code.
    Code(String),
    /// An error that only this server has; the text says what is wrong, and the remedy.
    Specific(&'static str),
    /// Anything else.
    Other,
}

impl ErrorKind {
    /// Classifies a socket error.
    pub fn from_io(error: &io::Error) -> Self {
        match error.kind() {
            // A missing socket file means that the server is not running.
            io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound => Self::Refused,
            io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::BrokenPipe
            | io::ErrorKind::UnexpectedEof => Self::Ended,
            io::ErrorKind::TimedOut => Self::TimedOut(Stage::Connect),
            io::ErrorKind::InvalidData => Self::UnexpectedAnswer,
            _ => Self::Unreachable,
        }
    }

    /// Whether the error lasts until an operator acts.
    pub fn is_permanent(&self) -> bool {
        matches!(
            self,
            Self::Credentials | Self::NoDatabase | Self::Permission(_)
        )
    }

    /// The message about the server `name`: its state and the remedy.
    fn advice(&self, name: &str) -> String {
        let advice: Cow<'static, str> = match self {
            Self::PoolClosed => {
                return format!(
                    "{name}: the pool is closed; open a new one, or unregister this check too"
                );
            }
            Self::Pool => return format!("{name}: the pool gives no connection; see the log"),
            Self::TimedOut(Stage::Pool) => {
                return format!(
                    "{name}: no free connection in the pool; find what holds the connections, enlarge the pool, or check whether {name} hangs"
                );
            }
            Self::Tls => {
                return format!(
                    "{name}: no TLS connection; check the certificates and the TLS mode"
                );
            }
            Self::Refused => "accepts no connection; start it, or correct its address".into(),
            Self::Unreachable => "cannot be reached; check its address and the network".into(),
            Self::Credentials => {
                "refuses the login; correct the credentials, and check whether this host is allowed"
                    .into()
            }
            Self::NoDatabase => {
                "has no such database for this user; create it, grant access, or correct its name"
                    .into()
            }
            Self::TooManyConnections(setting) => {
                format!("has no connection left; close unused connections, or raise {setting}")
                    .into()
            }
            Self::NotReady => {
                "is starting, shutting down or recovering; wait, or see its log".into()
            }
            Self::Ended => {
                "closed the connection; check whether it is running, and see its log".into()
            }
            Self::Cancelled => "cancelled the query; check its time limit for queries".into(),
            Self::Locked => {
                "timed out waiting for a lock; end the transaction that holds it".into()
            }
            Self::Permission(remedy) => format!("denies this user the permission; {remedy}").into(),
            Self::UnexpectedAnswer => "gives an unexpected answer; correct its address".into(),
            Self::TimedOut(Stage::Connect) => {
                "accepted no connection in time; check the network, and whether it hangs".into()
            }
            Self::TimedOut(Stage::Query) => {
                "did not answer the query in time; check whether it hangs or is overloaded".into()
            }
            Self::TimedOut(Stage::Answer(remedy)) => {
                format!("did not answer in time; {remedy}").into()
            }
            Self::Code(code) => format!("answers with {code}; see the log").into(),
            Self::Specific(advice) => (*advice).into(),
            Self::Other => "cannot be checked; see the log".into(),
        };
        format!("{name} {advice}")
    }
}

/// Why a server did not answer.
#[derive(Debug)]
pub struct ServerError {
    kind: ErrorKind,
    /// The underlying error, which only the log shows.
    error: Option<BoxError>,
    /// The latency of the answer before the error.
    latency_ms: Option<f64>,
}

impl From<io::Error> for ServerError {
    fn from(error: io::Error) -> Self {
        Self::with_error(ErrorKind::from_io(&error), error)
    }
}

impl ServerError {
    /// Creates an error without an underlying error.
    pub fn new(kind: ErrorKind) -> Self {
        Self {
            kind,
            error: None,
            latency_ms: None,
        }
    }

    /// Creates an error with an underlying error, which only the log shows.
    pub fn with_error(kind: ErrorKind, error: impl Into<BoxError>) -> Self {
        Self {
            kind,
            error: Some(error.into()),
            latency_ms: None,
        }
    }

    /// What went wrong.
    pub fn kind(&self) -> &ErrorKind {
        &self.kind
    }

    /// Adds the latency of an answer that came before the error.
    pub fn with_latency(self, latency_ms: Option<f64>) -> Self {
        Self { latency_ms, ..self }
    }

    /// The public message about the server `name`, and the error for the log.
    pub fn into_parts(self, name: &str) -> (String, Option<BoxError>) {
        (self.kind.advice(name), self.error)
    }

    /// Converts into a standard error that displays the public message. Its source is the underlying error.
    pub fn into_error(self, name: &str) -> BoxError {
        let (message, source) = self.into_parts(name);
        Box::new(NamedError { message, source })
    }

    /// The outcome of the check of the server `name`.
    pub fn outcome(self, name: &str) -> Outcome {
        let advice = self.kind.advice(name);
        let outcome = match self.kind {
            ErrorKind::TimedOut(_) => Outcome::timeout(advice),
            _ => Outcome::unhealthy(advice),
        };
        let outcome = outcome.detail_if_known("latency_ms", self.latency_ms);
        match self.error {
            Some(error) => outcome.with_error(error),
            None => outcome,
        }
    }
}

/// A [`ServerError`] of a server whose name is known.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
struct NamedError {
    message: String,
    source: Option<BoxError>,
}

/// What a run waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// A connection from a pool.
    Pool,
    /// A new connection.
    Connect,
    /// The answer to a query.
    Query,
    /// Any answer. The text is the remedy if there is none.
    Answer(&'static str),
}

/// Awaits `work` until `deadline`, and then drops it.
///
/// # Errors
///
/// [`ErrorKind::TimedOut`] at the deadline.
pub async fn within<F: Future>(
    deadline: Instant,
    stage: Stage,
    work: F,
) -> Result<F::Output, ServerError> {
    timeout_at(deadline.into(), work)
        .await
        .map_err(|_| ServerError::new(ErrorKind::TimedOut(stage)))
}

/// Awaits `work`, and measures how many milliseconds it takes.
///
/// # Errors
///
/// The error of `work`.
pub async fn timed<T, E>(work: impl Future<Output = Result<T, E>>) -> Result<(T, f64), E> {
    let begin = clock::instant();
    let done = work.await?;
    Ok((done, clock::since_ms(begin)))
}

#[cfg(test)]
mod tests {
    use health_core::{Status, model::Cause};

    use super::*;

    #[test]
    fn each_kind_has_a_remedy() {
        use ErrorKind::{
            Cancelled, Code, Credentials, Ended, NoDatabase, NotReady, Other, Permission, Pool,
            PoolClosed, Refused, Specific, TimedOut, Tls, TooManyConnections, UnexpectedAnswer,
            Unreachable,
        };
        for (kind, words) in [
            (Refused, "postgres accepts no connection; start it"),
            (Unreachable, "postgres cannot be reached"),
            (Credentials, "correct the credentials"),
            (NoDatabase, "no such database"),
            (TooManyConnections("maxclients"), "raise maxclients"),
            (NotReady, "starting, shutting down or recovering"),
            (Ended, "closed the connection"),
            (Cancelled, "cancelled the query"),
            (Permission("grant it all"), "the permission; grant it all"),
            (Tls, "TLS mode"),
            (UnexpectedAnswer, "correct its address"),
            (Pool, "postgres: the pool gives no connection"),
            (PoolClosed, "postgres: the pool is closed"),
            (
                TimedOut(Stage::Pool),
                "postgres: no free connection in the pool",
            ),
            (
                TimedOut(Stage::Connect),
                "postgres accepted no connection in time",
            ),
            (
                TimedOut(Stage::Query),
                "postgres did not answer the query in time",
            ),
            (
                TimedOut(Stage::Answer("wake it")),
                "postgres did not answer in time; wake it",
            ),
            (Code("SQLSTATE XX000".into()), "answers with SQLSTATE XX000"),
            (Specific("sleeps; wake it"), "postgres sleeps; wake it"),
            (Other, "see the log"),
        ] {
            let timed_out = matches!(kind, TimedOut(_));
            let outcome = ServerError::new(kind).outcome("postgres");
            assert_eq!(outcome.status(), Status::Unhealthy);
            assert_eq!(outcome.cause() == Cause::Timeout, timed_out, "{outcome:?}");
            assert!(outcome.message().contains(words), "{}", outcome.message());
        }
    }

    #[test]
    fn only_the_log_shows_the_error() {
        let outcome = ServerError::with_error(ErrorKind::Other, "alice at db01").outcome("mysql");
        assert_eq!(outcome.message(), "mysql cannot be checked; see the log");
        assert_eq!(outcome.error().unwrap().to_string(), "alice at db01");
        assert!(outcome.details().is_empty());
        let (message, error) =
            ServerError::with_error(ErrorKind::Other, "alice at db01").into_parts("mysql");
        assert_eq!(message, "mysql cannot be checked; see the log");
        assert_eq!(error.unwrap().to_string(), "alice at db01");
        let error = ServerError::with_error(ErrorKind::Other, "alice at db01").into_error("mysql");
        assert_eq!(error.to_string(), "mysql cannot be checked; see the log");
        assert_eq!(error.source().unwrap().to_string(), "alice at db01");
    }

    #[test]
    fn an_earlier_latency_is_a_detail() {
        for measured in [None, Some(0.5)] {
            let outcome = ServerError::new(ErrorKind::Ended)
                .with_latency(measured)
                .outcome("mysql");
            let latency = outcome.details().get("latency_ms");
            assert_eq!(latency.and_then(serde_json::Value::as_f64), measured);
        }
    }

    #[test]
    fn kinds_of_socket_errors() {
        use io::ErrorKind as Kind;
        for (io, kind) in [
            (Kind::ConnectionRefused, ErrorKind::Refused),
            (Kind::NotFound, ErrorKind::Refused),
            (Kind::ConnectionReset, ErrorKind::Ended),
            (Kind::UnexpectedEof, ErrorKind::Ended),
            (Kind::TimedOut, ErrorKind::TimedOut(Stage::Connect)),
            (Kind::InvalidData, ErrorKind::UnexpectedAnswer),
            (Kind::HostUnreachable, ErrorKind::Unreachable),
            (Kind::Other, ErrorKind::Unreachable),
        ] {
            assert_eq!(ErrorKind::from_io(&io.into()), kind, "{io}");
        }
    }
}
