//! TLS servers with valid and invalid certificates, for HTTPS and for the check of certificates.

use std::process::Command;
use std::sync::Arc;

use health_checks::http::{CertificateCheck, HttpCheck};
use health_checks::tls::{Tls, rustls};
use health_core::{CheckExt, CheckStatus, Registration};
use rustls::pki_types::pem::PemObject as _;

use super::{assert_healthy, assert_times_out, assert_unhealthy, detail, nginx, raw, run_once};
use crate::authority::{Authority, self_signed};
use crate::harness::{Monitored, WAIT_LIMIT};
use crate::server::{Server, free_port};

const OK: &str = "location / { return 200 ok; }";

fn https(port: u16, tls: &Tls) -> HttpCheck {
    HttpCheck::new(&format!("https://localhost:{port}/")).tls(tls.clone())
}

fn certificate(port: u16, tls: &Tls) -> CertificateCheck {
    CertificateCheck::new(&format!("localhost:{port}")).tls(tls.clone())
}

fn both(port: u16, tls: &Tls) -> [Registration; 2] {
    [https(port, tls).into(), certificate(port, tls).into()]
}

fn trusting(authority: &Authority) -> Tls {
    Tls::with_roots_pem(&authority.root).unwrap()
}

#[tokio::test]
async fn a_good_certificate_is_verified() {
    let authority = Authority::new();
    let server = nginx::secure(&authority.issue("localhost", 60), OK);
    for check in both(server.port, &trusting(&authority)) {
        let state = run_once(check).await;
        assert_healthy(&state);
        assert_eq!(detail(&state, "tls"), "verified");
        let address = format!("127.0.0.1:{}", server.port);
        assert_eq!(detail(&state, "remote_address"), address);
        assert!(detail(&state, "latency_ms").is_f64());
    }

    let state = run_once(certificate(server.port, &trusting(&authority))).await;
    assert_eq!(detail(&state, "days_left"), 60.0);
    assert!(detail(&state, "not_after").as_str().unwrap().ends_with('Z'));
}

#[tokio::test]
async fn days_are_counted() {
    let authority = Authority::new();
    for (days, status) in [
        (22, CheckStatus::Healthy),
        (20, CheckStatus::Degraded),
        (2, CheckStatus::Unhealthy),
    ] {
        let server = nginx::secure(&authority.issue("localhost", days), OK);
        let state = run_once(certificate(server.port, &trusting(&authority))).await;
        assert_eq!(state.status(), status, "{state:?}");
        assert_eq!(detail(&state, "days_left"), f64::from(days));
    }
}

#[tokio::test]
async fn each_invalid_certificate_has_its_own_message() {
    let authority = Authority::new();
    let tls = trusting(&authority);

    for (identity, words) in [
        (authority.issue("localhost", -4), "expired"),
        (
            authority.issue("other.example", 60),
            "certificate not valid for name \"localhost\"",
        ),
        (self_signed("localhost"), "UnknownIssuer"),
        (
            Authority::named("Another Root").issue("localhost", 60),
            "UnknownIssuer",
        ),
        (Authority::new().issue("localhost", 60), "BadSignature"),
    ] {
        let server = nginx::secure(&identity, OK);
        for check in both(server.port, &tls) {
            let state = run_once(check).await;
            assert!(state.message().contains(words), "{words}: {state:?}");
            assert_eq!(state.status(), CheckStatus::Unhealthy);
        }

        // Without verification the check is degraded, and says why.
        let state = run_once(https(server.port, &Tls::not_verified())).await;
        assert_eq!(state.status(), CheckStatus::Degraded, "{state:?}");
        assert!(
            state.message().contains("certificate is not verified"),
            "{state:?}"
        );
        assert_eq!(detail(&state, "tls"), "not verified");
    }
}

#[tokio::test]
async fn an_expired_certificate_is_unhealthy_even_without_verification() {
    let server = nginx::secure(&Authority::new().issue("localhost", -4), OK);
    let state = run_once(certificate(server.port, &Tls::not_verified())).await;
    assert_unhealthy(&state, "expired 4");
}

#[tokio::test]
async fn a_wrong_response_is_unhealthy_even_without_verification() {
    let server = nginx::secure(&self_signed("localhost"), OK);
    let check = https(server.port, &Tls::not_verified()).expect_status(204);
    assert_unhealthy(&run_once(check).await, "expected 204");
}

#[tokio::test]
async fn an_unknown_authority_is_not_trusted_by_default() {
    let server = nginx::secure(&Authority::new().issue("localhost", 60), OK);
    for check in both(server.port, &Tls::default()) {
        let state = run_once(check).await;
        let untrusted = state.message().contains("UnknownIssuer");
        let rootless = state.message().contains("has no root certificates");
        assert!(untrusted || rootless, "{state:?}");
        assert_eq!(state.status(), CheckStatus::Unhealthy);
    }
}

#[tokio::test]
async fn the_certificate_of_the_server_may_be_the_root() {
    for identity in [
        self_signed("localhost"),
        Authority::new().issue("localhost", 60),
    ] {
        let tls = Tls::with_roots_pem(&identity.certificate).unwrap();
        let server = nginx::secure(&identity, OK);
        for check in both(server.port, &tls) {
            assert_healthy(&run_once(check).await);
        }
    }
}

#[tokio::test]
async fn a_certificate_that_is_the_root_still_expires() {
    let identity = Authority::new().issue("localhost", -4);
    let tls = Tls::with_roots_pem(&identity.certificate).unwrap();
    let server = nginx::secure(&identity, OK);
    assert_unhealthy(&run_once(https(server.port, &tls)).await, "expired");
}

#[tokio::test]
async fn a_self_signed_certificate_of_openssl_may_be_the_root() {
    // `openssl` marks it as that of an authority (CA:TRUE).
    let server = Server::start(|directory, port| {
        let made = Command::new("openssl")
            .args([
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
            ])
            .args(["-nodes", "-days", "60", "-subj", "/CN=localhost"])
            .args(["-addext", "subjectAltName=DNS:localhost"])
            .args(["-keyout", "key.pem", "-out", "certificate.pem"])
            .current_dir(directory)
            .output()
            .unwrap();
        assert!(made.status.success(), "{made:?}");

        let mut command = Command::new("openssl");
        command
            .args([
                "s_server",
                "-quiet",
                "-www",
                "-cert",
                "certificate.pem",
                "-key",
                "key.pem",
            ])
            .args(["-accept", &format!("127.0.0.1:{port}")])
            .current_dir(directory);
        command
    });

    let own = std::fs::read(server.directory().join("certificate.pem")).unwrap();
    let own = Tls::with_roots_pem(own).unwrap();
    for check in both(server.port, &own) {
        assert_healthy(&run_once(check).await);
    }

    for check in both(server.port, &trusting(&Authority::new())) {
        assert_unhealthy(&run_once(check).await, "CaUsedAsEndEntity");
    }

    let other_name = certificate(server.port, &own).server_name("shop.example");
    let state = run_once(other_name).await;
    assert_unhealthy(&state, "not valid for name \"shop.example\"");
}

#[tokio::test]
async fn another_server_name_can_be_set() {
    let authority = Authority::new();
    let server = nginx::secure(&authority.issue("shop.example", 60), OK);
    let check = || CertificateCheck::new(&format!("localhost:{}", server.port));

    let name_first = check().server_name("shop.example");
    assert_healthy(&run_once(name_first.tls(trusting(&authority))).await);

    let tls_first = check().tls(trusting(&authority));
    let state = run_once(tls_first.server_name("shop.example")).await;
    assert_healthy(&state);
    assert!(
        state
            .message()
            .starts_with("certificate of shop.example at localhost:")
    );
}

#[tokio::test]
async fn a_given_configuration_is_used() {
    let authority = Authority::new();
    let server = nginx::secure(&authority.issue("localhost", 60), OK);

    let mut roots = rustls::RootCertStore::empty();
    let root = rustls::pki_types::CertificateDer::from_pem_slice(authority.root.as_bytes());
    roots.add(root.unwrap()).unwrap();
    #[expect(deprecated, reason = "ring builds faster than aws-lc-rs")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();

    for check in both(server.port, &Tls::with_config(Arc::new(config))) {
        let state = run_once(check).await;
        assert_healthy(&state);
        assert_eq!(detail(&state, "tls"), "as configured");
    }
}

/// A resumed session would prove nothing about the certificate.
#[tokio::test]
async fn a_given_configuration_resumes_no_session() {
    let server = nginx::secure(
        &self_signed("localhost"),
        "location / { return 200 reused=$ssl_session_reused; }",
    );
    let tls = Tls::with_config(Arc::new(Tls::not_verified().client_config().unwrap()));
    for _ in 0..2 {
        assert_healthy(&run_once(https(server.port, &tls).body_contains("reused=.")).await);
    }
}

#[tokio::test]
async fn a_server_without_tls_is_unhealthy() {
    let tls = Tls::not_verified();
    for (port, words) in [
        (
            raw::serve_text("SSH-2.0-OpenSSH_9.2\r\n\r\n\r\n"),
            "received corrupt message",
        ),
        (
            raw::serve(|stream| {
                let _ = stream.shutdown(std::net::Shutdown::Write);
                raw::hang(&stream);
            }),
            "tls handshake eof",
        ),
        (free_port(), "Connection refused"),
    ] {
        for check in both(port, &tls) {
            let state = run_once(check).await;
            assert_unhealthy(&state, words);
        }
    }

    let server = nginx::plain(OK);
    for check in both(server.port, &tls) {
        assert_unhealthy(&run_once(check).await, "received corrupt message");
    }

    let silent = raw::serve(|stream| raw::hang(&stream));
    assert_times_out(https(silent, &tls), " in time").await;
    assert_times_out(certificate(silent, &tls), "the TLS handshake timed out").await;
}

#[tokio::test]
async fn a_redirect_away_from_https_is_not_followed() {
    let authority = Authority::new();
    let identity = authority.issue("localhost", 60);
    let server = nginx::secure(&identity, "location / { return 301 http://localhost:1/; }");
    let check = https(server.port, &trusting(&authority)).max_redirects(5);
    assert_unhealthy(
        &run_once(check).await,
        "from HTTPS to HTTP, which is not followed",
    );
}

#[tokio::test]
async fn redirects_and_tls_settings_apply_together() {
    let server = nginx::secure(
        &self_signed("localhost"),
        "location = / { return 302 /ok; } location /ok { return 200 ok; }",
    );
    let check = HttpCheck::new(&format!("https://localhost:{}/", server.port));
    let state = run_once(check.max_redirects(1).tls(Tls::not_verified())).await;
    assert_eq!(state.status(), CheckStatus::Degraded, "{state:?}");
    assert_eq!(detail(&state, "redirects"), 1);
}

#[cfg(target_os = "linux")]
#[test]
fn a_redirect_to_https_is_verified() {
    use health_testkit::harness::block_on;
    use health_testkit::tls::alone_with_roots;

    let test = "net::tls::a_redirect_to_https_is_verified";
    let authority = Authority::new();
    alone_with_roots(test, &authority.root, || {
        let server = nginx::secure(&authority.issue("localhost", 60), OK);
        let location = format!("https://localhost:{}/", server.port);
        let port = raw::serve_text(format!("HTTP/1.1 301 x\r\nlocation: {location}\r\n\r\n"));

        let check = HttpCheck::new(&format!("http://127.0.0.1:{port}/")).max_redirects(1);
        let state = block_on(run_once(check));
        assert_healthy(&state);
        assert_eq!(detail(&state, "tls"), "verified");
    });
}

#[tokio::test]
async fn a_renewed_certificate_shows_at_the_next_run() {
    let authority = Authority::new();
    let (old, new) = (
        authority.issue("localhost", -4),
        authority.issue("localhost", 60),
    );
    let mut server = nginx::renewed(&old, &new, OK);
    let check: Registration = certificate(server.port, &trusting(&authority)).into();
    let monitored = Monitored::start(check.timeout(WAIT_LIMIT));

    let state = monitored.run_now().await;
    assert_unhealthy(&state, "expired 4");
    assert!(detail(&state, "days_left").as_f64().unwrap() <= -4.0);

    server.kill();
    server.restart();
    assert_healthy(&monitored.run_now().await);
    monitored.stop().await;
}

#[cfg(target_os = "linux")]
#[test]
fn the_roots_are_read_again_after_a_lack_of_descriptors() {
    use health_testkit::harness::block_on;
    use health_testkit::shortage::without_descriptors;
    use health_testkit::tls::alone_with_roots;

    let test = "net::tls::the_roots_are_read_again_after_a_lack_of_descriptors";
    let authority = Authority::new();
    alone_with_roots(test, &authority.root, || {
        let server = nginx::secure(&authority.issue("localhost", 60), OK);
        block_on(async {
            let check = https(server.port, &Tls::default());
            let monitored = Monitored::start(check.timeout(WAIT_LIMIT).thresholds(1, 1));

            let state = without_descriptors(monitored.run_now()).await;
            assert_unhealthy(&state, "root certificates");

            assert_healthy(&monitored.run_now().await);
        });
    });
}
