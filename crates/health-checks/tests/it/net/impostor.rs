//! A server that has copied a certificate is refused, because it lacks the key.

use std::fs;
use std::io::{Read as _, Write as _};
use std::process::Command;
use std::sync::Arc;

use health_checks::http::{CertificateCheck, HttpCheck};
use health_checks::tls::{Tls, rustls};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{
    RootCertStore, ServerConfig, ServerConnection, StreamOwned, SupportedProtocolVersion,
};

use super::{assert_healthy, assert_unhealthy, raw, run_once};
use crate::authority::{Authority, Identity, self_signed};

/// Configures a server that presents `certificate` and signs with `key`, even if they do not belong
/// together.
fn config(
    version: &'static SupportedProtocolVersion,
    certificate: &str,
    key: &str,
    clients: Arc<dyn ClientCertVerifier>,
) -> Arc<ServerConfig> {
    #[expect(deprecated, reason = "ring builds faster than aws-lc-rs")]
    let provider = rustls::crypto::ring::default_provider();
    let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
    let key = provider.key_provider.load_private_key(key).unwrap();
    let identity = SingleCertAndKey::from(CertifiedKey::new(vec![certificate], key));
    let config = ServerConfig::builder_with_provider(provider.into())
        .with_protocol_versions(&[version])
        .unwrap()
        .with_client_cert_verifier(clients)
        .with_cert_resolver(Arc::new(identity));
    Arc::new(config)
}

fn serve(config: Arc<ServerConfig>) -> u16 {
    raw::serve(move |stream| {
        let session = ServerConnection::new(config.clone()).unwrap();
        let mut stream = StreamOwned::new(session, stream);
        let _ = stream.read(&mut [0; 4096]);
        let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n");
    })
}

/// A self-signed certificate without extensions. OpenSSL before 3.2 gives it X.509 version 1.
pub(super) fn version_1() -> Identity {
    let directory = tempfile::tempdir().unwrap();
    let key = self_signed("localhost").key;
    fs::write(directory.path().join("key"), &key).unwrap();

    let output = Command::new("openssl")
        .args(["x509", "-new", "-key", "key", "-subj", "/CN=localhost"])
        .current_dir(&directory)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");

    let certificate = String::from_utf8(output.stdout).unwrap();
    Identity { certificate, key }
}

#[tokio::test]
async fn a_server_must_have_the_key_of_its_certificate() {
    let authority = Authority::new();
    let trusting = Tls::with_roots_pem(&authority.root).unwrap();
    let other_key = self_signed("localhost").key;

    // Channel binding relies on the key even if the certificate is not verified.
    for (identity, tls) in [
        (authority.issue("localhost", 60), trusting),
        (self_signed("localhost"), Tls::not_verified()),
        (version_1(), Tls::not_verified()),
    ] {
        for version in [&TLS12, &TLS13] {
            let check = |key| {
                let clients = WebPkiClientVerifier::no_client_auth();
                let port = serve(config(version, &identity.certificate, key, clients));
                HttpCheck::new(&format!("https://localhost:{port}/")).tls(tls.clone())
            };
            let genuine = run_once(check(&identity.key)).await;
            assert!(genuine.message().contains("returned 204"), "{genuine:?}");

            assert_unhealthy(&run_once(check(&other_key)).await, "BadSignature");
        }
    }
}

#[tokio::test]
async fn a_failed_handshake_is_excused_only_by_the_key_and_a_request_for_a_certificate() {
    let authority = Authority::new();
    let identity = authority.issue("localhost", 60);
    let check = |port| {
        let tls = Tls::with_roots_pem(&authority.root).unwrap();
        CertificateCheck::new(&format!("localhost:{port}")).tls(tls)
    };
    let config = |key, clients| config(&TLS12, &identity.certificate, key, clients);

    let mut roots = RootCertStore::empty();
    let root = CertificateDer::from_pem_slice(authority.root.as_bytes()).unwrap();
    roots.add(root).unwrap();
    #[expect(deprecated, reason = "ring builds faster than aws-lc-rs")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let known = WebPkiClientVerifier::builder_with_provider(roots.into(), provider);
    let known = known.build().unwrap();

    let genuine = serve(config(&identity.key, known.clone()));
    assert_healthy(&run_once(check(genuine)).await);

    let other_key = self_signed("localhost").key;
    let impostor = serve(config(&other_key, known.clone()));
    assert_unhealthy(&run_once(check(impostor)).await, "BadSignature");

    let silent_refusal = serve_and_hang_up(config(&identity.key, known));
    assert_healthy(&run_once(check(silent_refusal)).await);

    let broken = serve_and_hang_up(config(
        &identity.key,
        WebPkiClientVerifier::no_client_auth(),
    ));
    assert_unhealthy(&run_once(check(broken)).await, "cannot verify");
}

/// Starts a server that closes the connection after it has responded to the client's hello.
fn serve_and_hang_up(config: Arc<ServerConfig>) -> u16 {
    raw::serve(move |mut stream| {
        let mut session = ServerConnection::new(config.clone()).unwrap();
        while !session.wants_write() && session.read_tls(&mut stream).unwrap() > 0 {
            session.process_new_packets().unwrap();
        }
        while session.wants_write() {
            session.write_tls(&mut stream).unwrap();
        }
    })
}
