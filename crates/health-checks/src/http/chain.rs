//! Finds the first certificate to expire in the chain of a server or of a file.

use std::cell::RefCell;
use std::collections::HashSet;
use std::iter::successors;
use std::time::{Duration, SystemTime};

use tokio_rustls::rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};

use super::certificate::{Certificate, unix_time};
use crate::tls::provider;

/// The most certificates on a path that webpki accepts, with the leaf and the root.
const MAX_PATH: usize = 8;

/// The first certificate to expire in the chain of a server that has passed the handshake. `roots`
/// are the trusted ones, if they are known.
pub(super) fn first_to_expire_of_server(
    presented: &[CertificateDer<'_>],
    roots: Option<&[CertificateDer<'_>]>,
    now: SystemTime,
) -> Option<Certificate> {
    let (leaf, others) = presented.split_first()?;
    let verified = roots.and_then(|roots| first_to_expire(leaf, others, roots, now));
    // Further up, a client may trust a root that the server has only in a cross-signed form.
    verified.or_else(|| path_by_names(leaf, others).take(2).min_by_key(expiry))
}

/// The first certificate to expire in the chain of a file.
///
/// No handshake has verified this chain. If it has no valid path to one of `roots`, its issuers are
/// found by their names, and one that is not valid now comes first.
pub(super) fn first_to_expire_of_file(
    file: &[CertificateDer<'_>],
    roots: &[CertificateDer<'_>],
    now: SystemTime,
) -> Option<Certificate> {
    let leaf = find_leaf(file)?;
    let others: Vec<_> = file.iter().filter(|der| *der != leaf).cloned().collect();
    first_to_expire(leaf, &others, roots, now).or_else(|| {
        path_by_names(leaf, &[&others, roots].concat())
            .min_by_key(|parsed| (parsed.is_valid_at(now), expiry(parsed)))
    })
}

/// The first certificate that has issued no other in `file`. Some files begin with their root.
fn find_leaf<'a, 'b>(file: &'a [CertificateDer<'b>]) -> Option<&'a CertificateDer<'b>> {
    let issuers: HashSet<_> = file
        .iter()
        .filter_map(|der| Certificate::parse(der, false))
        .filter(|parsed| parsed.issuer != parsed.subject)
        .map(|parsed| parsed.issuer)
        .collect();
    let is_issuer = |der: &CertificateDer<'_>| {
        Certificate::parse(der, false).is_some_and(|parsed| issuers.contains(&parsed.subject))
    };
    file.iter().find(|der| !is_issuer(der)).or(file.first())
}

/// The first certificate to expire on the path from `leaf` to one of `roots`; `None` if there is no
/// valid path. If there are several, the one that is valid for longest counts.
///
/// Certificates that are not on a valid path do not matter.
fn first_to_expire(
    leaf: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    roots: &[CertificateDer<'_>],
    now: SystemTime,
) -> Option<Certificate> {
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
    best.into_inner()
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

/// `leaf`, its issuer, the issuer of that, and so on. Each is the newest of its name among
/// `others`. The path is empty if `leaf` cannot be parsed.
fn path_by_names(
    leaf: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
) -> impl Iterator<Item = Certificate> + use<> {
    let others: Vec<_> = others
        .iter()
        .filter_map(|der| Certificate::parse(der, false))
        .collect();
    let find_issuer = move |issued: &Certificate| {
        let named = others.iter().filter(|other| other.subject == issued.issuer);
        named.max_by_key(|issuer| issuer.not_after).cloned()
    };
    // A root is its own issuer.
    successors(Certificate::parse(leaf, true), find_issuer).take(MAX_PATH)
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
