//! Finds the first certificate to expire in the chain of a server.

use std::cell::RefCell;
use std::time::{Duration, SystemTime};

use tokio_rustls::rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};

use super::certificate::{Certificate, unix_time};
use crate::tls::provider;

/// The first certificate to expire on the path from the first of `presented` to one of `roots`. If
/// there are several paths, the one that is valid for longest counts.
///
/// Certificates that are not on a valid path do not matter.
pub(super) fn first_to_expire(
    presented: &[CertificateDer<'_>],
    roots: &[CertificateDer<'_>],
    now: SystemTime,
) -> Option<Certificate> {
    let (leaf, others) = presented.split_first()?;
    let parsed_leaf = Certificate::parse(leaf, true)?;
    let anchors: Vec<(TrustAnchor<'_>, &CertificateDer<'_>)> = roots
        .iter()
        .filter_map(|root| Some((webpki::anchor_from_trusted_cert(root).ok()?, root)))
        .collect();
    let trusted: Vec<_> = anchors.iter().map(|(anchor, _)| anchor.clone()).collect();
    let best = RefCell::new(None::<Certificate>);
    let visit = |path: &VerifiedPath<'_>| {
        let first = first_to_expire_on(path, &parsed_leaf, &anchors);
        let mut best = best.borrow_mut();
        if first.as_ref().map(expiry) > best.as_ref().map(expiry) {
            *best = first;
        }
        // An error makes webpki try the next path.
        Err(webpki::Error::UnknownIssuer)
    };
    // Always fails, because `visit` rejects every path.
    let _ = EndEntityCert::try_from(leaf).ok()?.verify_for_usage(
        provider().ok()?.signature_verification_algorithms.all,
        &trusted,
        others,
        UnixTime::since_unix_epoch(unix_time(now)),
        KeyUsage::server_auth(),
        None,
        Some(&visit),
    );
    // There is a path, because the handshake succeeded.
    Some(best.into_inner().unwrap_or(parsed_leaf))
}

/// The first certificate to expire on one path, including its `leaf` and its root, which is among
/// `anchors`.
fn first_to_expire_on(
    path: &VerifiedPath<'_>,
    leaf: &Certificate,
    anchors: &[(TrustAnchor<'_>, &CertificateDer<'_>)],
) -> Option<Certificate> {
    let intermediates = path
        .intermediate_certificates()
        .filter_map(|cert| Certificate::parse(&cert.der(), false));
    // Two roots may have the same key, if one was renewed.
    let root = anchors
        .iter()
        .filter(|(anchor, _)| anchor == path.anchor())
        .filter_map(|(_, root)| Certificate::parse(root, false))
        .max_by_key(expiry);
    std::iter::once(leaf.clone())
        .chain(intermediates)
        .chain(root)
        .min_by_key(expiry)
}

/// Returns the server's certificate or its issuer's, whichever expires first. Used if the trusted
/// roots are not known.
pub(super) fn first_to_expire_unverified(presented: &[CertificateDer<'_>]) -> Option<Certificate> {
    let (leaf, others) = presented.split_first()?;
    let leaf = Certificate::parse(leaf, true)?;
    let issuer = others
        .iter()
        .filter_map(|der| Certificate::parse(der, false))
        .filter(|parsed| parsed.subject == leaf.issuer)
        .max_by_key(expiry);
    std::iter::once(leaf).chain(issuer).min_by_key(expiry)
}

/// The first of `presented` that has expired or is not valid yet.
pub(super) fn first_invalid(
    presented: &[CertificateDer<'_>],
    now: SystemTime,
) -> Option<Certificate> {
    presented
        .iter()
        .enumerate()
        .filter_map(|(index, der)| Certificate::parse(der, index == 0))
        .find(|parsed| !parsed.is_valid_at(now))
}

fn expiry(parsed: &Certificate) -> Duration {
    parsed.not_after
}
