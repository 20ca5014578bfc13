//! Addresses and certificates, as people save and type them.

use std::fs;
use std::io::Write as _;
use std::process::Command;

use health_checks::http::{CertificateCheck, HttpCheck};
use health_checks::net::{DnsCheck, TcpCheck};
use health_checks::time::NtpDriftCheck;
use health_checks::tls::{ClientCertificate, Tls};
use health_core::Health;
use health_testkit::assertions::assert_unhealthy;
use health_testkit::input::{assert_refuses_urls, marked, padded};
use health_testkit::raw;
use health_testkit::tls::{Files, alone_with_roots, passes};

use crate::authority::Authority;
use crate::harness::{block_on, result};
use crate::server::Server;

fn https_server(authority: &Authority) -> Server {
    let files = Files::new(authority, "localhost");
    Server::start(move |_, port| {
        let mut command = Command::new("openssl");
        command.args(["s_server", "-www", "-accept", &format!("127.0.0.1:{port}")]);
        command.args(["-cert", &files.certificate, "-key", &files.key]);
        command
    })
}

fn https_check(server: &Server) -> HttpCheck {
    HttpCheck::new(&format!("https://localhost:{}/", server.port))
}

#[tokio::test]
async fn no_root_of_a_bundle_is_lost() {
    let authority = Authority::new();
    let server = https_server(&authority);
    let check = |bundle: &[u8]| https_check(&server).tls(Tls::with_roots_pem(bundle).unwrap());
    let root = &authority.root;
    let other = Authority::named("Other Root").root;

    let mut bundles = marked(&format!("{root}{other}")).to_vec();
    bundles.extend(marked(root).map(|root| [other.as_bytes(), &root].concat()));
    bundles.push(format!("{}{root}", other.trim_end()).into());
    bundles.push(format!("{other}  {}", root.replace('\n', "\n  ")).into());
    for bundle in bundles {
        let state = result(check(&bundle)).await;
        assert!(state.is_healthy(), "{bundle:?}: {state:?}");
    }

    let commented = format!("\u{feff}# {}\n{other}", root.replace('\n', "\n# "));
    assert_unhealthy(&*result(check(commented.as_bytes())).await, "UnknownIssuer");
}

#[test]
fn a_file_with_an_unreadable_certificate_is_refused() {
    let authority = Authority::new();
    let identity = authority.issue("client", 60);
    let root = &authority.root;
    let without_line = |number| {
        let mut lines: Vec<_> = root.lines().collect();
        lines.remove(number);
        lines.join("\n")
    };
    let read = |second: &str| {
        let pem = format!("{}{second}", identity.certificate);
        [
            Tls::with_roots_pem(&pem).is_ok(),
            ClientCertificate::from_pem(&pem, &identity.key).is_ok(),
        ]
    };

    for second in [
        without_line(0),
        without_line(3),
        root.replace("CERTIFICATE", "TRUSTED CERTIFICATE"),
        root.replace("-----", "—–"),
    ] {
        assert_eq!(read(&second), [false; 2], "{second}");
    }
    assert_eq!(read(&format!("subject=CN = Zoë\n{root}")), [true; 2]);
}

#[test]
fn the_system_roots_are_read_like_any_bundle() {
    let authority = Authority::new();
    let bundle = format!("\u{feff}{}{}", authority.root, Authority::named("B").root);
    let test = "input::the_system_roots_are_read_like_any_bundle";
    alone_with_roots(test, &bundle, || {
        let file = std::env::var("SSL_CERT_FILE").unwrap();
        fs::write(&file, format!("{bundle}-----BEGIN CERTIFICATE-----\n")).unwrap();
        let refused = Tls::default().client_config().unwrap_err().to_string();
        assert!(refused.contains("SSL_CERT_FILE"), "{refused}");

        // As in Nix's bundle.
        let trusted = Authority::named("C").root;
        let trusted = trusted.replace("CERTIFICATE", "TRUSTED CERTIFICATE");
        fs::write(&file, format!("{bundle}{trusted}")).unwrap();
        let server = https_server(&authority);
        block_on(passes(https_check(&server)));
    });
}

#[test]
fn a_password_that_would_become_the_host_is_refused() {
    assert_refuses_urls(
        |url| Health::new().register(HttpCheck::new(url)),
        &[
            "https://user:tuna@fish/tuna@localhost",
            "https://user:tuna@fish?tuna@localhost",
            "https://user:tuna@fish#tuna@localhost",
            r"https://user:tuna@fish\tuna@localhost",
            "https://user:/fish@localhost",
            "https://user:443/fish@localhost",
        ],
    );
}

#[tokio::test]
async fn an_at_sign_in_a_path_or_a_query_is_sent() {
    let port = raw::serve_http(|mut stream, head| {
        let _ = write!(stream, "HTTP/1.1 200 OK\r\n\r\n{head}");
    });
    for login in ["", "user:secret@"] {
        for path in ["/users/@me", "/?email=a@b", "/ann@example.com"] {
            let check = HttpCheck::new(&format!("http://{login}localhost:{port}{path}"));
            let state = result(check.body_contains(path)).await;
            assert!(state.is_healthy(), "{state:?}");
        }
    }
}

#[tokio::test]
async fn white_space_around_an_address_is_ignored() {
    let authority = Authority::new();
    let server = https_server(&authority);
    let tls = Tls::with_roots_pem(&authority.root).unwrap();
    let endpoint = format!("localhost:{}", server.port);

    for url in padded(&format!("https://{endpoint}")) {
        passes(HttpCheck::new(&url).tls(tls.clone())).await;
    }
    for (endpoint, name) in padded(&endpoint).iter().zip(padded("localhost")) {
        passes(TcpCheck::new(endpoint)).await;
        passes(DnsCheck::new(&name)).await;
        let check = CertificateCheck::new(endpoint).server_name(&name);
        passes(check.tls(tls.clone())).await;
        Health::new().register(NtpDriftCheck::new([name])).unwrap();
    }

    assert!(
        Health::new()
            .register(TcpCheck::new("local host:1"))
            .is_err()
    );
}
