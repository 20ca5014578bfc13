//! Verifies the forms of a server's certificate that OpenSSL accepts and rustls refuses: X.509
//! version 1, `CA:TRUE`, and critical policies.
//!
//! The rules follow OpenSSL's, but are stricter in two ways: every issuer must be in the file, and
//! no issuer may have name constraints.

use health_checks::tls::rustls::CertificateError;
use health_checks::tls::rustls::pki_types::{CertificateDer, UnixTime};
use health_checks::tls::{has_signed, provider};
use x509_cert::Version;
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::oid::{AssociatedOid, ObjectIdentifier, db::rfc5280};
use x509_cert::der::{AnyRef, Decode, Reader as _, SliceReader};
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, KeyUsage, NameConstraints};

/// Ends a cycle of cross-signed certificates.
const MAX_INTERMEDIATES: u8 = 6;

/// The extensions that may be critical. libpq does not evaluate policies.
const KNOWN_EXTENSIONS: [ObjectIdentifier; 9] = [
    rfc5280::ID_CE_BASIC_CONSTRAINTS,
    rfc5280::ID_CE_CERTIFICATE_POLICIES,
    rfc5280::ID_CE_CRL_DISTRIBUTION_POINTS,
    rfc5280::ID_CE_EXT_KEY_USAGE,
    rfc5280::ID_CE_INHIBIT_ANY_POLICY,
    rfc5280::ID_CE_KEY_USAGE,
    rfc5280::ID_CE_POLICY_CONSTRAINTS,
    rfc5280::ID_CE_POLICY_MAPPINGS,
    rfc5280::ID_CE_SUBJECT_ALT_NAME,
];

/// Verifies that `server` leads to a root through the certificates of `file`.
pub(super) fn verify(
    server: &CertificateDer<'_>,
    file: &[CertificateDer<'_>],
    now: UnixTime,
) -> Result<(), CertificateError> {
    let server = Certificate::parse_valid(server, now)?;
    let is_for_tls = |usage: KeyUsage| {
        usage.digital_signature() || usage.key_encipherment() || usage.key_agreement()
    };
    if !server.allows(is_for_tls) {
        return Err(CertificateError::InvalidPurpose);
    }

    let file: Vec<_> = file
        .iter()
        .flat_map(|der| Certificate::parse_valid(der, now))
        .collect();
    if !server.leads_to_root(&file, 0) {
        return Err(CertificateError::UnknownIssuer);
    }
    Ok(())
}

struct Certificate<'a> {
    der: &'a CertificateDer<'a>,
    parsed: CertificateInner<Raw>,
}

impl<'a> Certificate<'a> {
    /// Applies the rules that hold for every certificate of a server's chain.
    fn parse_valid(der: &'a CertificateDer<'a>, now: UnixTime) -> Result<Self, CertificateError> {
        let parsed = CertificateInner::from_der(der).map_err(|_| CertificateError::BadEncoding)?;
        let certificate = Self { der, parsed };
        let content = certificate.parsed.tbs_certificate();
        let mut extensions = content.extensions().into_iter().flatten();
        let is_for_servers =
            |usage: ExtendedKeyUsage| usage.0.contains(&rfc5280::ID_KP_SERVER_AUTH);

        if now.as_secs() < content.validity().not_before.to_unix_duration().as_secs() {
            Err(CertificateError::NotValidYet)
        } else if now.as_secs() > content.validity().not_after.to_unix_duration().as_secs() {
            Err(CertificateError::Expired)
        } else if extensions.any(|each| each.critical && !KNOWN_EXTENSIONS.contains(&each.extn_id))
        {
            Err(CertificateError::UnhandledCriticalExtension)
        } else if !certificate.allows(is_for_servers) {
            Err(CertificateError::InvalidPurpose)
        } else {
            Ok(certificate)
        }
    }

    /// `intermediates` counts the certificates between this one's issuer and the server's.
    fn leads_to_root(&self, file: &[Self], intermediates: u8) -> bool {
        if self.is_self_issued() && file.iter().any(|root| root.der == self.der) {
            return true;
        }
        file.iter().any(|issuer| {
            issuer.has_issued(self)
                && issuer.may_issue(intermediates)
                && issuer.leads_to_root(file, intermediates + 1)
        })
    }

    fn has_issued(&self, other: &Self) -> bool {
        // Encoding the parsed content again could give other bytes than those that were signed.
        let content = AnyRef::from_der(other.der)
            .and_then(|fields| SliceReader::new(fields.value())?.tlv_bytes());
        if self.parsed.tbs_certificate().subject() == other.parsed.tbs_certificate().issuer()
            && let Ok(content) = content
            && let Ok(provider) = provider()
        {
            let signature = other.parsed.signature().raw_bytes();
            let algorithms = provider.signature_verification_algorithms.all;
            return has_signed(self.der, content, signature, algorithms);
        }
        false
    }

    fn may_issue(&self, intermediates: u8) -> bool {
        let content = self.parsed.tbs_certificate();
        let has_usage = matches!(content.get_extension::<KeyUsage>(), Ok(Some(_)));
        let is_authority = match content.get_extension::<BasicConstraints>() {
            Ok(Some((_, limits))) => {
                limits.ca && intermediates <= limits.path_len_constraint.unwrap_or(u8::MAX)
            }
            _ => self.is_self_issued() && (content.version() == Version::V1 || has_usage),
        };
        is_authority
            && intermediates <= MAX_INTERMEDIATES
            && self.allows(|usage: KeyUsage| usage.key_cert_sign())
            && self.allows(|_: NameConstraints| false)
    }

    fn is_self_issued(&self) -> bool {
        let content = self.parsed.tbs_certificate();
        content.subject() == content.issuer()
    }

    /// Whether the extension `T` is absent, or passes `test`.
    fn allows<T>(&self, test: impl Fn(T) -> bool) -> bool
    where
        T: AssociatedOid + for<'b> Decode<'b>,
    {
        let mut extensions = self.parsed.tbs_certificate().filter_extensions();
        extensions.all(|extension| extension.is_ok_and(|(_, value)| test(value)))
    }
}
