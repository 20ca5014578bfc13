//! The errors of an HTTP request, each with its remedy.

use std::error::Error;
use std::io;

use health_core::Outcome;
use thiserror::Error;

use super::redirect::RedirectError;
use super::stream::{MAX_HEAD_BYTES, MAX_HEADERS, TooManyBytes};
use super::tls_failure::{ClientCertificate, TlsFailure};
use crate::net::connect::ConnectError;

/// Each message is shown after the method and URL of the request.
#[derive(Debug, Error)]
pub(super) enum HttpFailure {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error(transparent)]
    Tls(#[from] TlsFailure),
    #[error("accepts the connection, but does not answer in time; check the server's load")]
    HeadTimeout,
    #[error("begins to answer, but does not end in time; check the server's load")]
    BodyTimeout,
    #[error("{}", describe(.0))]
    Http(#[source] hyper::Error),
    #[error(transparent)]
    Redirect(#[from] RedirectError),
    #[error("its host cannot be sent; correct the URL")]
    Host,
    #[error("cannot connect to the socket: {0}")]
    Socket(io::Error),
}

/// With TLS 1.3, a server refuses a client after the handshake, so that the first read fails.
impl From<hyper::Error> for HttpFailure {
    fn from(error: hyper::Error) -> Self {
        match io_error(&error).and_then(TlsFailure::from_wrapped) {
            Some(failure) => Self::Tls(failure),
            None => Self::Http(error),
        }
    }
}

impl HttpFailure {
    /// Explains the failure by what happened to the client's certificate in the handshake.
    pub(super) fn with_client_certificate(self, certificate: ClientCertificate) -> Self {
        match self {
            Self::Tls(failure) => Self::Tls(failure.with_client_certificate(certificate)),
            // Some servers close the connection without a reason.
            Self::Http(error)
                if certificate == ClientCertificate::Missing && error.is_incomplete_message() =>
            {
                Self::Tls(TlsFailure::ClientCertificateMissing(Box::new(error)))
            }
            other => other,
        }
    }

    /// `subject` is the start of the message.
    pub(super) fn outcome(self, subject: &str) -> Outcome {
        match self {
            Self::Connect(error) => error.outcome(subject),
            Self::Tls(failure) => failure.outcome(subject),
            Self::HeadTimeout | Self::BodyTimeout => {
                Outcome::timeout(format!("{subject}: {self}")).with_error(self)
            }
            _ => Outcome::unhealthy(format!("{subject}: {self}")).with_error(self),
        }
    }
}

fn describe(error: &hyper::Error) -> String {
    // hyper has a method for this only on servers.
    if error.is_parse() && error.to_string().contains("too large") {
        let kib = MAX_HEAD_BYTES >> 10;
        format!(
            "answers with more than {MAX_HEADERS} headers, or {kib} KiB of them; check that it is the right server"
        )
    } else if error.is_parse() {
        "does not answer with HTTP/1; correct the port".into()
    } else if is_too_long(error) {
        "sends far too much for a response; check that it is the right server".into()
    } else {
        "the connection breaks before the answer is complete; check the server's log".into()
    }
}

fn is_too_long(error: &hyper::Error) -> bool {
    let inner = io_error(error).and_then(io::Error::get_ref);
    inner.is_some_and(<dyn Error + Send + Sync>::is::<TooManyBytes>)
}

fn io_error(error: &hyper::Error) -> Option<&io::Error> {
    error.source()?.downcast_ref()
}
