//! Verifiers of server certificates: webpki's with more detailed errors, and one that accepts any.

use std::sync::Arc;

use thiserror::Error;
use tokio_rustls::rustls;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, DigitallySignedStruct, Error as TlsError, OtherError, SignatureScheme,
};

use super::certificate::Certificate;

#[derive(Debug, Error)]
#[error("the certificate is self-signed")]
pub(super) struct SelfSigned;

/// A certificate of the chain is invalid, but not the server's.
#[derive(Debug, Error)]
#[error("certificate {subject:?} of the chain: {error}")]
pub(super) struct BadAuthority {
    pub(super) subject: String,
    pub(super) error: CertificateError,
}

/// Verifies with webpki. A root may also be the certificate of the server itself, as for curl.
#[derive(Debug)]
pub(super) struct Verified {
    pub(super) webpki: Arc<WebPkiServerVerifier>,
    pub(super) roots: Arc<[CertificateDer<'static>]>,
}

impl ServerCertVerifier for Verified {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        let verified = self.webpki.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            now,
        );
        let Err(error) = verified else {
            return verified;
        };
        if let Some(error) = intermediate_error(&error, end_entity, intermediates) {
            return Err(error);
        }
        if !is_untrusted(&error) {
            return Err(error);
        }
        if self.roots.contains(end_entity) {
            // webpki has verified its dates.
            verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
            return Ok(ServerCertVerified::assertion());
        }
        match Certificate::parse(end_entity) {
            Ok(certificate) if certificate.is_self_signed() => {
                let other = OtherError(Arc::new(SelfSigned));
                Err(TlsError::InvalidCertificate(CertificateError::Other(other)))
            }
            _ => Err(error),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.webpki.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.webpki.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

/// Whether webpki finds no issuer for the server's certificate, or refuses it because it is marked
/// as that of an authority (CA:TRUE), as `openssl req -x509` does.
fn is_untrusted(error: &TlsError) -> bool {
    match error {
        TlsError::InvalidCertificate(CertificateError::UnknownIssuer) => true,
        TlsError::InvalidCertificate(CertificateError::Other(other)) => matches!(
            other.0.downcast_ref(),
            Some(webpki::Error::CaUsedAsEndEntity)
        ),
        _ => false,
    }
}

/// Names the intermediate certificate that is expired or not valid yet. webpki reports only the date.
fn intermediate_error(
    error: &TlsError,
    end_entity: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
) -> Option<TlsError> {
    let TlsError::InvalidCertificate(error) = error else {
        return None;
    };
    let is_invalid = |certificate: &Certificate| match error {
        CertificateError::ExpiredContext { not_after, .. } => {
            certificate.not_after.as_secs() == not_after.as_secs()
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            certificate.not_before.as_secs() == not_before.as_secs()
        }
        _ => false,
    };
    if Certificate::parse(end_entity).is_ok_and(|own| is_invalid(&own)) {
        return None;
    }
    let authority = intermediates
        .iter()
        .filter_map(|der| Certificate::parse(der).ok())
        .find(is_invalid)?;
    let bad = BadAuthority {
        subject: authority.subject,
        error: error.clone(),
    };
    let other = CertificateError::Other(OtherError(Arc::new(bad)));
    Some(TlsError::InvalidCertificate(other))
}

/// Accepts any certificate. Signatures are skipped too, because webpki cannot read X.509 version 1.
#[derive(Debug)]
pub(super) struct NotVerified(pub(super) WebPkiSupportedAlgorithms);

impl ServerCertVerifier for NotVerified {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
