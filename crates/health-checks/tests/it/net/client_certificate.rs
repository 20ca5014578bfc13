//! Servers that require a certificate of the client.

use std::process::Command;

use health_checks::http::{CertificateCheck, HttpCheck};
use health_checks::tls::{ClientCertificate, Tls};
use health_core::CheckStatus;

use super::{assert_healthy, assert_unhealthy, nginx, run_once};
use crate::authority::{Authority, Identity};
use crate::server::Server;

/// `openssl s_server`, which refuses a client without a certificate during the TLS handshake. Its
/// own certificate is valid for `days`.
fn strict(authority: &Authority, version: &'static str, days: i32) -> Server {
    let identity = authority.issue("localhost", days);
    let root = authority.root.clone();
    Server::start(move |directory, port| {
        let pem = format!("{}{}", identity.certificate, identity.key);
        std::fs::write(directory.join("identity.pem"), pem).unwrap();
        std::fs::write(directory.join("root.pem"), &root).unwrap();
        let mut command = Command::new("openssl");
        command
            .args(["s_server", "-quiet", "-www", version])
            .args(["-cert", "identity.pem", "-key", "identity.pem"])
            .args([
                "-Verify",
                "1",
                "-verify_return_error",
                "-CAfile",
                "root.pem",
            ])
            .args(["-accept", &format!("127.0.0.1:{port}")])
            .current_dir(directory);
        command
    })
}

fn check(port: u16, tls: &Tls) -> HttpCheck {
    let check = HttpCheck::new(&format!("https://localhost:{port}/"));
    check.tls(tls.clone())
}

fn with(tls: &Tls, identity: &Identity) -> Tls {
    let certificate = ClientCertificate::from_pem(&identity.certificate, &identity.key);
    tls.clone().client_certificate(certificate.unwrap())
}

#[tokio::test]
async fn the_alert_of_a_server_that_refuses_the_client_is_quoted() {
    let (authority, untrusted) = (Authority::new(), Authority::named("Another Root"));
    let tls = Tls::with_roots_pem(&authority.root).unwrap();
    let known = with(&tls, &authority.issue("client", 60));
    let unknown = with(&tls, &untrusted.issue("client", 60));
    for (version, alert) in [
        ("-tls1_2", "HandshakeFailure"),
        ("-tls1_3", "CertificateRequired"),
    ] {
        let server = strict(&authority, version, 60);
        assert_unhealthy(&run_once(check(server.port, &tls)).await, alert);
        assert_healthy(&run_once(check(server.port, &known)).await);
        let state = run_once(check(server.port, &unknown)).await;
        assert_unhealthy(&state, "received fatal alert: UnknownCA");
    }
}

#[tokio::test]
async fn the_certificate_of_a_server_that_refuses_the_client_is_judged() {
    let authority = Authority::new();
    let untrusted = Authority::named("Another Root");
    let tls = Tls::with_roots_pem(&authority.root).unwrap();
    let check = |server: &Server, tls: &Tls| {
        CertificateCheck::new(&format!("localhost:{}", server.port)).tls(tls.clone())
    };

    for version in ["-tls1_2", "-tls1_3"] {
        let server = strict(&authority, version, 60);
        for tls in [
            tls.clone(),
            Tls::with_config(tls.client_config().unwrap().into()),
            with(&tls, &authority.issue("client", 60)),
            with(&tls, &untrusted.issue("client", 60)),
        ] {
            assert_healthy(&run_once(check(&server, &tls)).await);
        }

        let other_roots = Tls::with_roots_pem(&untrusted.root).unwrap();
        let state = run_once(check(&server, &other_roots)).await;
        assert_unhealthy(&state, "UnknownIssuer");
        let state = run_once(check(&server, &tls).server_name("other.example")).await;
        assert_unhealthy(&state, "not valid for name");

        let expired = strict(&authority, version, -4);
        assert_unhealthy(&run_once(check(&expired, &tls)).await, "expired 4");
    }
}

#[tokio::test]
async fn a_refusal_by_http_shows_its_status() {
    let authority = Authority::new();
    let tls = Tls::with_roots_pem(&authority.root).unwrap();
    // The nginx configuration reads the root from the same file as the certificate, where it is
    // the last one.
    let mut identity = authority.issue("localhost", 60);
    identity.certificate += &authority.root;
    let server = nginx::secure(
        &identity,
        "ssl_client_certificate identity.pem; ssl_verify_client on; location / { return 200 ok; }",
    );
    let state = run_once(check(server.port, &tls)).await;
    assert_unhealthy(&state, "returned 400");

    let configured = Tls::with_config(tls.client_config().unwrap().into());
    for (tls, status) in [
        (tls, CheckStatus::Healthy),
        (configured, CheckStatus::Healthy),
        (Tls::not_verified(), CheckStatus::Degraded),
    ] {
        let known = with(&tls, &authority.issue("client", 60));
        let state = run_once(check(server.port, &known)).await;
        assert_eq!(state.status(), status, "{state:?}");
        assert!(state.message().contains("returned 200"), "{state:?}");
    }
}
