//! Finds the most urgent certificate in the chain of a server or of a file: the first to expire of
//! those with the worst status.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::HashSet;
use std::iter::successors;
use std::time::{Duration, SystemTime};

use health_connection::limits::StatusLimits;
use health_core::Status;
use tokio_rustls::rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};

use super::certificate::{Certificate, unix_time};
use crate::tls::provider;

/// The most certificates on a path that webpki accepts, with the leaf and the root.
const MAX_PATH: usize = 8;

/// The most urgent certificate in the chain of a server that has passed the handshake. `roots` are
/// the trusted ones, if they are known.
pub(super) fn most_urgent_of_server(
    presented: &[CertificateDer<'_>],
    roots: Option<&[CertificateDer<'_>]>,
    limits: Option<StatusLimits>,
    now: SystemTime,
) -> Option<Certificate> {
    let (leaf, others) = presented.split_first()?;
    let verified = roots.and_then(|roots| most_urgent(leaf, others, roots, limits, now));
    // Further up, a client may trust a root that the server has only in a cross-signed form.
    verified.or_else(|| {
        let path = path_by_names(leaf, others).take(2);
        path.min_by_key(|parsed| rank(parsed, limits, now))
    })
}

/// The most urgent certificate in the chains of a file.
///
/// No handshake has verified these chains. If one has no valid path to one of `roots`, its issuers
/// are found by their names, and one that is not valid now comes first.
pub(super) fn most_urgent_of_file(
    file: &[CertificateDer<'_>],
    roots: &[CertificateDer<'_>],
    limits: Option<StatusLimits>,
    now: SystemTime,
) -> Option<Certificate> {
    let mut candidates = Vec::new();
    for leaf in find_leaves(file) {
        let others: Vec<_> = file.iter().filter(|der| *der != leaf).cloned().collect();
        match most_urgent(leaf, &others, roots, limits, now) {
            Some(verified) => candidates.push(verified),
            None => candidates.extend(path_by_names(leaf, &[&others, roots].concat())),
        }
    }
    let candidates = candidates.into_iter();
    candidates.min_by_key(|parsed| (parsed.is_valid_at(now), rank(parsed, limits, now)))
}

/// The first certificate that has issued no other in `file`. Some files begin with their root, and
/// lack its link to the leaf. So after an authority, the first such certificate that is not an
/// authority follows.
fn find_leaves<'a, 'b>(
    file: &'a [CertificateDer<'b>],
) -> impl Iterator<Item = &'a CertificateDer<'b>> {
    let issuers: HashSet<_> = file
        .iter()
        .filter_map(|der| Certificate::parse(der, false))
        .filter(|parsed| parsed.issuer != parsed.subject)
        .map(|parsed| parsed.issuer)
        .collect();
    let is_issuer = |der: &CertificateDer<'_>| {
        Certificate::parse(der, false).is_some_and(|parsed| issuers.contains(&parsed.subject))
    };
    let is_authority = |der: &CertificateDer<'_>| {
        Certificate::parse(der, false).is_some_and(|parsed| parsed.is_authority)
    };

    let mut leaves = file.iter().filter(|der| !is_issuer(der));
    let first = leaves.next().or(file.first());
    let second = first
        .filter(|der| is_authority(der))
        .and_then(|_| leaves.find(|der| !is_authority(der)));
    first.into_iter().chain(second)
}

/// The most urgent certificate on the path from `leaf` to one of `roots`; `None` if there is no
/// valid path. If there are several, the least urgent path counts.
///
/// Certificates that are not on a valid path do not matter.
fn most_urgent(
    leaf: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    roots: &[CertificateDer<'_>],
    limits: Option<StatusLimits>,
    now: SystemTime,
) -> Option<Certificate> {
    let rank = |parsed: &Certificate| rank(parsed, limits, now);
    let parsed_leaf = Certificate::parse(leaf, true)?;
    let anchors: Vec<(TrustAnchor<'_>, &CertificateDer<'_>)> = roots
        .iter()
        .filter_map(|root| Some((webpki::anchor_from_trusted_cert(root).ok()?, root)))
        .collect();
    let trusted: Vec<_> = anchors.iter().map(|(anchor, _)| anchor.clone()).collect();
    let best = RefCell::new(None::<Certificate>);
    let visit = |path: &VerifiedPath<'_>| {
        let first = certificates_on(path, &parsed_leaf, &anchors).min_by_key(rank);
        let mut best = best.borrow_mut();
        if first.as_ref().map(rank) > best.as_ref().map(rank) {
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

/// The certificates on one path, including its `leaf` and its root, which is among `anchors`.
fn certificates_on(
    path: &VerifiedPath<'_>,
    leaf: &Certificate,
    anchors: &[(TrustAnchor<'_>, &CertificateDer<'_>)],
) -> impl Iterator<Item = Certificate> {
    let intermediates = path
        .intermediate_certificates()
        .filter_map(|cert| Certificate::parse(&cert.der(), false));
    // Two roots may have the same key, if one was renewed.
    let root = anchors
        .iter()
        .filter(|(anchor, _)| anchor == path.anchor())
        .filter_map(|(_, root)| Certificate::parse(root, false))
        .max_by_key(|root| root.not_after);
    std::iter::once(leaf.clone())
        .chain(intermediates)
        .chain(root)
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

/// Sorts the most urgent certificate first. Each certificate has its own default limits, so the
/// first to expire may be healthy while its issuer is not.
fn rank(
    parsed: &Certificate,
    limits: Option<StatusLimits>,
    now: SystemTime,
) -> (Reverse<Status>, Duration) {
    let (status, _) = parsed.judge(limits, now);
    (Reverse(status), parsed.not_after)
}
