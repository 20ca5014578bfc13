//! The configuration of TLS, and the handshake.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::{Instant, SystemTime};

use tokio::net::TcpStream;
use tokio::time::timeout_at;
use tokio_rustls::client::TlsStream;
use tokio_rustls::{TlsConnector, rustls};

use rustls::client::danger::ServerCertVerifier;
use rustls::client::{ResolvesClientCert, Resumption, WebPkiServerVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, SignatureScheme};

use super::chain::{self, ChainCertificate};
use super::tls_failure::{ClientCertificate, TlsFailure};
use super::tls_verifier::{NotVerified, Verified};
use crate::invalid::InvalidCheck;
use crate::single_flight::SingleFlight;

const NAME: &str = "tls";

/// Which certificates a check trusts, and which one it presents.
///
/// By default, a check trusts the root certificates of the system, which it reads on the first run.
/// Clones share them, so use clones for several checks. Sessions are never resumed, because a
/// resumed session proves nothing about the certificate.
///
/// # Examples
///
/// ```
/// use health_checks::http::{HttpCheck, Tls};
///
/// let tls = Tls::default();
/// let api = HttpCheck::new("https://api.example.com/health")?.tls(tls.clone())?;
/// let shop = HttpCheck::new("https://shop.example.com/health")?.tls(tls)?;
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
#[derive(Clone)]
pub struct Tls {
    verification: Verification,
    trust: Arc<OnceLock<Trust>>,
    system_roots: Arc<SingleFlight<Result<Vec<CertificateDer<'static>>, String>>>,
    identity: Option<Arc<SingleCertAndKey>>,
}

struct Trust {
    config: Arc<ClientConfig>,
    /// Empty if they are not known.
    roots: Arc<[CertificateDer<'static>]>,
}

/// A TLS connection after its handshake.
pub(super) struct Session {
    pub(super) stream: TlsStream<TcpStream>,
    pub(super) client_certificate: ClientCertificate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verification {
    Verified,
    /// Verified by the configuration of the user.
    AsConfigured,
    NotVerified,
    /// No TLS.
    None,
}

impl Verification {
    /// The value of the detail `tls`.
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Verified => "verified",
            Self::AsConfigured => "as configured",
            Self::NotVerified => "not verified",
            Self::None => "none",
        }
    }
}

impl Default for Tls {
    fn default() -> Self {
        Self {
            verification: Verification::Verified,
            trust: Arc::default(),
            system_roots: Arc::default(),
            identity: None,
        }
    }
}

impl Tls {
    /// Trusts the root certificates in `pem`, and no others. The certificate of the server itself will
    /// do as well.
    ///
    /// # Errors
    ///
    /// Fails if `pem` has no certificate, or a malformed one.
    pub fn with_roots_pem(pem: impl AsRef<[u8]>) -> Result<Self, InvalidCheck> {
        let refused = || {
            let problem = "the root certificates cannot be read; give PEM with `BEGIN CERTIFICATE`";
            InvalidCheck::new(NAME, problem)
        };
        let mut store = RootCertStore::empty();
        let mut roots = Vec::new();
        for root in CertificateDer::pem_slice_iter(pem.as_ref()) {
            let root = root.map_err(|_| refused())?;
            store.add(root.clone()).map_err(|_| refused())?;
            roots.push(root);
        }
        let roots = Arc::from(roots);
        let config = verified(store, &roots).ok_or_else(refused)?;
        Ok(Self::from_trust(
            Trust { config, roots },
            Verification::Verified,
        ))
    }

    /// Uses `config`, except for its protocols (ALPN) and resumption. The detail `tls` is then `as
    /// configured`.
    pub fn with_config(config: Arc<ClientConfig>) -> Self {
        let roots = Arc::default();
        Self::from_trust(Trust { config, roots }, Verification::AsConfigured)
    }

    /// Presents a certificate to servers that request one. `certificate` is PEM: the client's own
    /// certificate first, then the intermediate ones. `key` is the private key in PEM. Both may be in
    /// one file.
    ///
    /// # Errors
    ///
    /// Fails if the certificate or the key is unusable.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// use health_checks::http::Tls;
    ///
    /// let tls = Tls::with_roots_pem(std::fs::read("/tls/ca.crt")?)?
    ///     .client_certificate_pem(std::fs::read("/tls/tls.crt")?, std::fs::read("/tls/tls.key")?)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn client_certificate_pem(
        mut self,
        certificate: impl AsRef<[u8]>,
        key: impl AsRef<[u8]>,
    ) -> Result<Self, InvalidCheck> {
        let refused = |problem: &str| InvalidCheck::new(NAME, problem);
        let chain = CertificateDer::pem_slice_iter(certificate.as_ref());
        let chain = chain.collect::<Result<Vec<_>, _>>().unwrap_or_default();
        if chain.is_empty() {
            return Err(refused(
                "the client's certificate cannot be read; give PEM with `BEGIN CERTIFICATE`",
            ));
        }
        let key = PrivateKeyDer::from_pem_slice(key.as_ref()).map_err(|_| {
            refused("the client's key cannot be read; give PEM with `BEGIN PRIVATE KEY`")
        })?;
        let identity = CertifiedKey::from_der(chain, key, &provider()).map_err(|_| {
            refused("the client's key does not belong to its certificate; give the pair")
        })?;
        self.identity = Some(Arc::new(identity.into()));
        Ok(self)
    }

    /// Trusts any certificate. An attacker on the network could answer instead of the server, so the
    /// check is at best degraded.
    pub fn not_verified() -> Self {
        let provider = provider();
        let verifier = NotVerified(provider.signature_verification_algorithms);
        match config(provider, Arc::new(verifier)) {
            Some(config) => {
                let roots = Arc::default();
                Self::from_trust(Trust { config, roots }, Verification::NotVerified)
            }
            None => Self::default(),
        }
    }

    fn from_trust(trust: Trust, verification: Verification) -> Self {
        Self {
            verification,
            trust: Arc::new(OnceLock::from(trust)),
            ..Self::default()
        }
    }

    pub(super) fn verification(&self) -> Verification {
        self.verification
    }

    /// Opens a TLS session with `host` over `stream`. Cancel safe.
    pub(super) async fn handshake(
        &self,
        host: &str,
        stream: TcpStream,
        protocols: &[&[u8]],
        deadline: Instant,
    ) -> Result<Session, TlsFailure> {
        let host = host.strip_suffix('.').unwrap_or(host);
        let name = ServerName::try_from(host.to_owned()).map_err(|_| TlsFailure::Name)?;
        let handshake = async {
            let mut config = ClientConfig::clone(&self.trust().await?.config);
            config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
            config.resumption = Resumption::disabled();
            if let Some(identity) = &self.identity {
                config.client_auth_cert_resolver = identity.clone();
            }
            let client = Arc::new(ClientAuthentication {
                resolver: config.client_auth_cert_resolver,
                certificate: OnceLock::new(),
            });
            config.client_auth_cert_resolver = client.clone();
            match TlsConnector::from(Arc::new(config))
                .connect(name, stream)
                .await
            {
                Ok(stream) => Ok(Session {
                    stream,
                    client_certificate: client.certificate(),
                }),
                Err(error) => {
                    Err(TlsFailure::from(error).with_client_certificate(client.certificate()))
                }
            }
        };
        timeout_at(deadline.into(), handshake)
            .await
            .unwrap_or(Err(TlsFailure::Timeout))
    }

    /// The certificate that expires first in the server's chain. `presented` begins with the
    /// server's own certificate. `None` if that cannot be read.
    pub(super) fn first_to_expire(
        &self,
        presented: &[CertificateDer<'_>],
        now: SystemTime,
    ) -> Option<ChainCertificate> {
        match self.trust.get() {
            Some(trust) if !trust.roots.is_empty() => {
                let algorithms = provider().signature_verification_algorithms.all;
                chain::first_to_expire(presented, &trust.roots, algorithms, now)
            }
            _ => chain::first_to_expire_unverified(presented),
        }
    }

    async fn trust(&self) -> Result<&Trust, TlsFailure> {
        if let Some(trust) = self.trust.get() {
            return Ok(trust);
        }
        let failed = |text: String| TlsFailure::NoRoots(text.into());
        let roots = self.system_roots.call(system_roots).await;
        let roots = roots.map_err(|error| failed(error.to_string()))?;
        let roots = roots.as_ref().as_ref().map_err(|e| failed(e.clone()))?;
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(roots.iter().cloned());
        let roots = Arc::from(roots.as_slice());
        let config = verified(store, &roots).ok_or_else(|| failed("none is valid".into()))?;
        Ok(self.trust.get_or_init(|| Trust { config, roots }))
    }
}

/// Records whether the server requests a certificate of the client.
#[derive(Debug)]
struct ClientAuthentication {
    resolver: Arc<dyn ResolvesClientCert>,
    /// Empty until the server requests one.
    certificate: OnceLock<ClientCertificate>,
}

impl ClientAuthentication {
    fn certificate(&self) -> ClientCertificate {
        self.certificate.get().copied().unwrap_or_default()
    }
}

impl ResolvesClientCert for ClientAuthentication {
    fn resolve(
        &self,
        root_hint_subjects: &[&[u8]],
        sigschemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        let key = self.resolver.resolve(root_hint_subjects, sigschemes);
        self.certificate.get_or_init(|| match key {
            Some(_) => ClientCertificate::Presented,
            None => ClientCertificate::Missing,
        });
        key
    }

    fn only_raw_public_keys(&self) -> bool {
        self.resolver.only_raw_public_keys()
    }

    fn has_certs(&self) -> bool {
        self.resolver.has_certs()
    }
}

/// Omits the configuration, which may contain a private key.
impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tls").field(&self.verification).finish()
    }
}

/// Ignores certificates that cannot be read, unless there is no other.
fn system_roots() -> Result<Vec<CertificateDer<'static>>, String> {
    let found = rustls_native_certs::load_native_certs();
    if found.certs.is_empty() {
        Err(format!("found none: {:?}", found.errors))
    } else {
        Ok(found.certs)
    }
}

#[allow(
    deprecated,
    reason = "the alternative, aws-lc-rs, takes much longer to build"
)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Returns `None` if `store` is empty.
fn verified(
    store: RootCertStore,
    roots: &Arc<[CertificateDer<'static>]>,
) -> Option<Arc<ClientConfig>> {
    let provider = provider();
    let webpki =
        WebPkiServerVerifier::builder_with_provider(Arc::new(store), Arc::clone(&provider));
    let verifier = Verified {
        webpki: webpki.build().ok()?,
        roots: Arc::clone(roots),
    };
    config(provider, Arc::new(verifier))
}

/// `None` only if the provider has no cipher for a version of TLS.
fn config(
    provider: Arc<CryptoProvider>,
    verifier: Arc<dyn ServerCertVerifier>,
) -> Option<Arc<ClientConfig>> {
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions().ok()?;
    let builder = builder.dangerous();
    let builder = builder.with_custom_certificate_verifier(verifier);
    Some(Arc::new(builder.with_no_client_auth()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_without_root_certificates_is_refused() {
        let broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        for bad in ["", "hunter2", broken, "-----BEGIN CERTIFICATE-----\n"] {
            let error = Tls::with_roots_pem(bad).unwrap_err().to_string();
            assert!(
                error.contains("root certificates cannot be read") && !error.contains("hunter2")
            );
        }
    }

    #[test]
    fn a_clients_certificate_needs_its_key() {
        let pair = || {
            let key = rcgen::KeyPair::generate().unwrap();
            let params = rcgen::CertificateParams::new(["client".to_owned()]).unwrap();
            let certificate = params.self_signed(&key).unwrap().pem();
            (certificate, key.serialize_pem())
        };
        let ((certificate, key), (_, other)) = (pair(), pair());
        let both = format!("{certificate}{key}");
        let with = |certificate: &str, key: &str| {
            let tls = Tls::default().client_certificate_pem(certificate, key);
            tls.map(|_| ()).map_err(|error| error.to_string())
        };
        assert_eq!(with(&certificate, &key), Ok(()));
        assert_eq!(with(&both, &both), Ok(()));
        for (certificate, key, problem) in [
            ("hunter2", &key, "certificate cannot be read"),
            (&key, &key, "certificate cannot be read"),
            (&certificate, &certificate, "key cannot be read"),
            (&certificate, &other, "does not belong to its certificate"),
        ] {
            let error = with(certificate, key).unwrap_err();
            assert!(
                error.contains(problem) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }

    #[test]
    fn debug_output_shows_the_verification() {
        assert_eq!(format!("{:?}", Tls::default()), "Tls(Verified)");
        assert_eq!(format!("{:?}", Tls::not_verified()), "Tls(NotVerified)");
    }
}
