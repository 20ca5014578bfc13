//! The errors of a TLS handshake, each with its remedy.

use std::io;
use std::time::{Duration, SystemTime};

use health_core::{BoxError, Outcome};
use thiserror::Error;
use tokio_rustls::rustls;

use rustls::pki_types::UnixTime;
use rustls::{AlertDescription as Alert, CertificateError, Error as TlsError};

use super::certificate::{date, days_between};
use super::tls_verifier::{BadAuthority, SelfSigned};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ClientCertificate {
    /// The server did not request one.
    #[default]
    NotRequested,
    /// The server requested one, but there is none.
    Missing,
    Presented,
}

/// Each message is shown after the name of the endpoint.
#[derive(Debug, Error)]
pub(super) enum TlsFailure {
    #[error(
        "accepts the connection, but does not complete the TLS handshake in time; check that the port speaks TLS"
    )]
    Timeout,
    #[error(
        "no root certificates are found on this machine; install `ca-certificates`, or give roots by `Tls::with_roots_pem`"
    )]
    NoRoots(#[source] BoxError),
    #[error("the name is invalid for TLS; correct it")]
    Name,
    #[error("{}", describe(.0))]
    Tls(#[source] TlsError),
    #[error("the connection breaks during the TLS handshake; check that the port speaks TLS")]
    Broken(#[source] io::Error),
    #[error("requires a certificate of the client; give one by `Tls::client_certificate_pem`")]
    ClientCertificateMissing(#[source] BoxError),
    #[error("refuses the client's certificate ({0:?}); check the server's log")]
    ClientCertificateRefused(Alert),
}

impl From<io::Error> for TlsFailure {
    fn from(error: io::Error) -> Self {
        Self::from_wrapped(&error).unwrap_or(Self::Broken(error))
    }
}

impl TlsFailure {
    /// Returns the TLS error inside `error`, if there is one.
    pub(super) fn from_wrapped(error: &io::Error) -> Option<Self> {
        let error = error.get_ref()?.downcast_ref()?;
        Some(Self::Tls(TlsError::clone(error)))
    }

    /// Explains the failure by what happened to the client's certificate. Servers report a missing
    /// certificate in various ways, or give no reason.
    pub(super) fn with_client_certificate(self, certificate: ClientCertificate) -> Self {
        match (self, certificate) {
            (Self::Tls(error @ TlsError::AlertReceived(_)), ClientCertificate::Missing) => {
                Self::ClientCertificateMissing(error.into())
            }
            (Self::Broken(error), ClientCertificate::Missing) => {
                Self::ClientCertificateMissing(error.into())
            }
            (Self::Tls(TlsError::AlertReceived(alert)), ClientCertificate::Presented) => {
                Self::ClientCertificateRefused(alert)
            }
            (other, _) => other,
        }
    }

    /// `subject` is the start of the message.
    pub(super) fn outcome(self, subject: &str) -> Outcome {
        let message = format!("{subject}: {self}");
        let outcome = match &self {
            Self::Timeout => Outcome::timeout(message),
            _ => Outcome::unhealthy(message),
        };
        outcome
            .detail_if_known("days_left", self.days_left())
            .with_error(self)
    }

    /// The remaining days of an expired certificate, which are negative. `None` for other failures.
    fn days_left(&self) -> Option<f64> {
        let Self::Tls(TlsError::InvalidCertificate(bad)) = self else {
            return None;
        };
        match authority(bad).map_or(bad, |authority| &authority.error) {
            CertificateError::ExpiredContext { time, not_after } => Some(days(*time, *not_after)),
            _ => None,
        }
    }
}

fn authority(bad: &CertificateError) -> Option<&BadAuthority> {
    match bad {
        CertificateError::Other(other) => other.0.downcast_ref(),
        _ => None,
    }
}

fn days(now: UnixTime, then: UnixTime) -> f64 {
    let now = SystemTime::UNIX_EPOCH + Duration::from_secs(now.as_secs());
    days_between(now, Duration::from_secs(then.as_secs()))
}

fn describe(error: &TlsError) -> String {
    match error {
        TlsError::InvalidCertificate(bad) => match authority(bad) {
            Some(BadAuthority { subject, error }) => {
                bad_certificate(&format!("the certificate `{subject}` in its chain"), error)
            }
            None => bad_certificate("its certificate", bad),
        },
        TlsError::InvalidMessage(_) | TlsError::InappropriateMessage { .. } => {
            "does not answer with TLS; correct the port".into()
        }
        TlsError::AlertReceived(Alert::UnrecognisedName) => {
            "the server does not know this name; correct it, or the server's names".into()
        }
        TlsError::AlertReceived(Alert::NoApplicationProtocol) => {
            "does not speak HTTP/1.1 at this port; enable it, or correct the port".into()
        }
        TlsError::AlertReceived(Alert::ProtocolVersion | Alert::HandshakeFailure)
        | TlsError::PeerIncompatible(_) => {
            "has no TLS version or cipher in common with this check; enable TLS 1.3, or ECDHE ciphers with GCM for TLS 1.2".into()
        }
        TlsError::AlertReceived(alert) => {
            format!("refuses the TLS handshake ({alert:?}); check the server's log")
        }
        _ => "the TLS handshake fails; check the server's log".into(),
    }
}

fn bad_certificate(which: &str, bad: &CertificateError) -> String {
    match bad {
        CertificateError::ExpiredContext { time, not_after } => {
            let days = -days(*time, *not_after);
            format!("{which} expired {days} days ago; renew it")
        }
        CertificateError::Expired => "its certificate has expired; renew it".into(),
        CertificateError::NotValidYetContext { not_before, .. } => {
            let begin = date(Duration::from_secs(not_before.as_secs())).unwrap_or_default();
            format!("{which} is not valid before {begin}; check the clocks of both machines")
        }
        CertificateError::NotValidYet => {
            "its certificate is not valid yet; check the clocks of both machines".into()
        }
        CertificateError::NotValidForNameContext { expected, presented } => format!(
            "its certificate is not for {}, but for {}; correct the name, or the certificate",
            expected.to_str(),
            names(presented)
        ),
        CertificateError::NotValidForName => {
            "its certificate is for another name; correct the name, or the certificate".into()
        }
        CertificateError::UnknownIssuer => "its certificate is from an authority that is not trusted here, or the server does not send the intermediate certificates; give its root by `Tls::with_roots_pem`, or complete the server's chain".into(),
        CertificateError::BadSignature => "its certificate is not signed by the trusted root of that name; give the root that signed it by `Tls::with_roots_pem`".into(),
        CertificateError::Revoked => "its certificate is revoked; replace it".into(),
        CertificateError::Other(other) if other.0.is::<SelfSigned>() => "its certificate is self-signed; give it as a root by `Tls::with_roots_pem`, or use one from an authority".into(),
        _ => "its certificate is not accepted; check the log for the reason".into(),
    }
}

/// The first three names. webpki writes each as `DnsName("x")`.
fn names(presented: &[String]) -> String {
    let bare = |name: &String| {
        let inner = name
            .split_once('(')
            .and_then(|(_, name)| name.strip_suffix(')'));
        inner.unwrap_or(name).trim_matches('"').to_owned()
    };
    let names: Vec<String> = presented.iter().take(3).map(bare).collect();
    match presented.len() {
        0 => "no name".to_owned(),
        1..=3 => names.join(", "),
        _ => format!("{} and more", names.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use health_core::{Status, model::Cause};
    use rustls::OtherError;
    use rustls::pki_types::ServerName;

    use super::*;

    fn bad(bad: CertificateError) -> TlsFailure {
        TlsFailure::Tls(TlsError::InvalidCertificate(bad))
    }

    fn own(error: impl std::error::Error + Send + Sync + 'static) -> CertificateError {
        CertificateError::Other(OtherError(Arc::new(error)))
    }

    fn at(days: u64) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_secs(days * 86_400))
    }

    #[test]
    fn messages_have_the_reason_and_the_remedy() {
        let wrong_name = |presented: &[&str]| CertificateError::NotValidForNameContext {
            expected: ServerName::try_from("a.example").unwrap(),
            presented: presented.iter().map(ToString::to_string).collect(),
        };
        let expired = CertificateError::ExpiredContext {
            time: at(103),
            not_after: at(100),
        };
        for (failure, words) in [
            (
                TlsFailure::Timeout,
                "in time; check that the port speaks TLS",
            ),
            (TlsFailure::NoRoots("x".into()), "install `ca-certificates`"),
            (
                bad(expired),
                "tls x: its certificate expired 3 days ago; renew it",
            ),
            (
                bad(CertificateError::NotValidYet),
                "not valid yet; check the clocks",
            ),
            (
                bad(wrong_name(&[
                    "DnsName(\"b.example\")",
                    "IpAddress(10.0.0.1)",
                ])),
                "not for a.example, but for b.example, 10.0.0.1; correct",
            ),
            (bad(wrong_name(&[])), "but for no name; correct"),
            (bad(CertificateError::UnknownIssuer), "not trusted here"),
            (bad(own(SelfSigned)), "is self-signed; give it as a root"),
            (
                bad(CertificateError::BadSignature),
                "give the root that signed it",
            ),
            (bad(CertificateError::Revoked), "is revoked; replace it"),
            (
                bad(CertificateError::BadEncoding),
                "not accepted; check the log",
            ),
            (
                bad(CertificateError::NotValidYetContext {
                    time: at(1),
                    not_before: at(2),
                }),
                "its certificate is not valid before 1970-01-03T00:00:00Z",
            ),
            (
                bad(own(BadAuthority {
                    subject: "CN=X".into(),
                    error: CertificateError::ExpiredContext {
                        time: at(3),
                        not_after: at(1),
                    },
                })),
                "the certificate `CN=X` in its chain expired 2 days ago",
            ),
            (TlsFailure::Tls(TlsError::DecryptError), "handshake fails"),
            (
                io::Error::new(io::ErrorKind::InvalidData, TlsError::DecryptError).into(),
                "handshake fails",
            ),
            (
                io::Error::from(io::ErrorKind::UnexpectedEof).into(),
                "breaks during",
            ),
        ] {
            let overdue = matches!(failure, TlsFailure::Timeout);
            let outcome = failure.outcome("tls x");
            assert_eq!(outcome.status(), Status::Unhealthy);
            assert_eq!(outcome.cause() == Cause::Timeout, overdue);
            assert!(outcome.message().contains(words), "{}", outcome.message());
            assert!(outcome.error().is_some());
        }
    }

    #[test]
    fn a_missing_client_certificate_is_named_as_the_reason() {
        use ClientCertificate::{Missing, NotRequested, Presented};
        let alert = |alert| TlsFailure::Tls(TlsError::AlertReceived(alert));
        let broken = || TlsFailure::Broken(io::ErrorKind::ConnectionReset.into());
        for (failure, certificate, words) in [
            // Servers and versions of TLS differ in how they report it.
            (
                alert(Alert::CertificateRequired),
                Missing,
                "requires a certificate",
            ),
            (
                alert(Alert::HandshakeFailure),
                Missing,
                "requires a certificate",
            ),
            (
                alert(Alert::BadCertificate),
                Missing,
                "requires a certificate",
            ),
            (broken(), Missing, "requires a certificate"),
            (
                alert(Alert::UnknownCA),
                Presented,
                "refuses the client's certificate (UnknownCA)",
            ),
            (
                alert(Alert::HandshakeFailure),
                NotRequested,
                "enable TLS 1.3, or ECDHE ciphers with GCM",
            ),
            (broken(), NotRequested, "breaks during"),
            (
                bad(CertificateError::UnknownIssuer),
                Missing,
                "not trusted here",
            ),
        ] {
            let message = failure.with_client_certificate(certificate).to_string();
            assert!(message.contains(words), "{message}");
        }
    }

    #[test]
    fn the_days_since_a_certificate_expired_are_a_detail() {
        let expired = CertificateError::ExpiredContext {
            time: at(103),
            not_after: at(100),
        };
        assert_eq!(bad(expired).outcome("x").details()["days_left"], -3.0);
        assert!(
            bad(CertificateError::Expired)
                .outcome("x")
                .details()
                .is_empty()
        );
    }
}
