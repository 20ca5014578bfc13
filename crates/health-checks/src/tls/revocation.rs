//! Tests a server's chain against certificate revocation lists.

use std::slice;
use std::sync::Arc;

use webpki::{
    Cert, CertRevocationList, EndEntityCert, Error, KeyUsage, OwnedCertRevocationList,
    RevocationOptionsBuilder, UnknownStatusPolicy,
};

use super::rustls::crypto::WebPkiSupportedAlgorithms;
use super::rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use super::rustls::{CertificateError, RootCertStore};

#[derive(Clone, Debug, Default)]
pub(super) struct RevocationLists(Arc<[CertRevocationList<'static>]>);

impl RevocationLists {
    /// Leaves out the lists that webpki cannot read, such as those of version 1.
    pub(super) fn parse(lists: &[CertificateRevocationListDer<'_>]) -> Self {
        let parsed = lists
            .iter()
            .flat_map(|der| OwnedCertRevocationList::from_der(der));
        Self(parsed.map(CertRevocationList::from).collect())
    }

    /// Fails if a list revokes a certificate of the chain, even if that list is stale. The chain
    /// must be valid without the lists.
    pub(super) fn verify(
        &self,
        server: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        roots: &RootCertStore,
        now: UnixTime,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<(), CertificateError> {
        if self.0.is_empty() {
            return Ok(());
        }
        let all = algorithms.all;
        let usage = KeyUsage::server_auth();
        let server = EndEntityCert::try_from(server).map_err(|_| CertificateError::BadEncoding)?;

        // The lists apply to the valid path alone. Otherwise webpki would go on to other paths, and
        // could report the error of one of those in place of the revocation.
        let path = server
            .verify_for_usage(all, &roots.roots, intermediates, now, usage, None, None)
            .map_err(|_| CertificateError::UnknownIssuer)?;
        let root = slice::from_ref(path.anchor());
        let issuers: Vec<_> = path.intermediate_certificates().map(Cert::der).collect();

        // Of several lists, webpki would read only the first of each issuer.
        for list in self.0.iter() {
            let lists = [list];
            let options = RevocationOptionsBuilder::new(&lists).map(|options| {
                options
                    .with_status_policy(UnknownStatusPolicy::Allow)
                    .build()
            });
            let verified =
                server.verify_for_usage(all, root, &issuers, now, usage, options.ok(), None);
            // Any other error concerns the list, which may be that of a former authority.
            if matches!(verified, Err(Error::CertRevoked)) {
                return Err(CertificateError::Revoked);
            }
        }
        Ok(())
    }
}
