//! Finds the first certificate to expire in the chain of a server.

use std::cell::RefCell;
use std::time::{Duration, SystemTime};

use tokio_rustls::rustls::pki_types::{
    CertificateDer, SignatureVerificationAlgorithm, TrustAnchor, UnixTime,
};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};

use super::certificate::Certificate;

/// A certificate and its place in the chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Link {
    pub(super) certificate: Certificate,
    /// Whether this is the server's own certificate.
    pub(super) is_servers: bool,
}

impl Link {
    fn read(der: &[u8], is_servers: bool) -> Option<Self> {
        let certificate = Certificate::read(der).ok()?;
        Some(Self {
            certificate,
            is_servers,
        })
    }
}

/// The first certificate to expire on the path from the first of `presented` to one of `roots`. If
/// there are several paths, the one that is valid for longest counts.
///
/// Certificates that are not on a valid path do not matter.
pub(super) fn first_to_expire(
    presented: &[CertificateDer<'_>],
    roots: &[CertificateDer<'_>],
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    now: SystemTime,
) -> Option<Link> {
    let (own, others) = presented.split_first()?;
    let own_link = Link::read(own, true)?;
    let anchors: Vec<(TrustAnchor<'_>, &CertificateDer<'_>)> = roots
        .iter()
        .filter_map(|root| Some((webpki::anchor_from_trusted_cert(root).ok()?, root)))
        .collect();
    let trusted: Vec<_> = anchors.iter().map(|(anchor, _)| anchor.clone()).collect();
    let best = RefCell::new(None::<Link>);
    let visit = |path: &VerifiedPath<'_>| {
        let intermediates = path
            .intermediate_certificates()
            .filter_map(|cert| Link::read(&cert.der(), false));
        // Two roots may have the same key, if one was renewed.
        let root = anchors
            .iter()
            .filter(|(anchor, _)| anchor == path.anchor())
            .filter_map(|(_, root)| Link::read(root, false))
            .max_by_key(end);
        let first = std::iter::once(own_link.clone())
            .chain(intermediates)
            .chain(root)
            .min_by_key(end);
        let mut best = best.borrow_mut();
        if first.as_ref().map(end) > best.as_ref().map(end) {
            *best = first;
        }
        // An error makes webpki try the next path.
        Err(webpki::Error::UnknownIssuer)
    };
    let now = now
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    // Always fails, because `visit` rejects every path.
    let _ = EndEntityCert::try_from(own).ok()?.verify_for_usage(
        algorithms,
        &trusted,
        others,
        UnixTime::since_unix_epoch(now),
        KeyUsage::server_auth(),
        None,
        Some(&visit),
    );
    // There is a path, because the handshake succeeded.
    Some(best.into_inner().unwrap_or(own_link))
}

/// Returns the server's certificate or its issuer's, whichever expires first. Used if the trusted roots are
/// not known.
pub(super) fn first_to_expire_unverified(presented: &[CertificateDer<'_>]) -> Option<Link> {
    let (own, others) = presented.split_first()?;
    let own = Link::read(own, true)?;
    let issuer = others
        .iter()
        .filter_map(|der| Link::read(der, false))
        .filter(|link| link.certificate.subject == own.certificate.issuer)
        .max_by_key(end);
    std::iter::once(own).chain(issuer).min_by_key(end)
}

fn end(link: &Link) -> Duration {
    link.certificate.not_after
}
