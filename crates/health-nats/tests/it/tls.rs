//! Servers that accept only TLS.

use std::cell::RefCell;
use std::fs;
use std::process::Command;

use async_nats::ConnectOptions;
use async_nats::rustls::crypto::CryptoProvider;
use health_checks::distributed::PubSubCheck;
use health_nats::{ConnectionSource, NatsCheck, NatsPubSub};
use health_testkit::assertions::assert_run_unhealthy;
use health_testkit::authority::Authority;
use health_testkit::harness::block_on;
use health_testkit::outage::recovers_on_a_slow_link;
use health_testkit::server::{Server, free_port};
use health_testkit::tls::{self, Files, passes};
use health_testkit::warnings::rejected_logins_only_degrade;
use rustix::process::Signal;

use crate::url;

pub(crate) fn start(files: Files, requires_client_certificate: bool) -> Server {
    Server::start(move |_, port| {
        let mut command = Command::new("nats-server");
        command.args(["--addr", "127.0.0.1", "--port", &port.to_string(), "--tls"]);
        command.args(["--tlscert", &files.certificate, "--tlskey", &files.key]);
        if requires_client_certificate {
            command.args(["--tlsverify", "--tlscacert", &files.root]);
        }
        command
    })
}

#[test]
fn both_schemes_verify_the_server() {
    tls::verifies_the_server(
        "tls::both_schemes_verify_the_server",
        |files| start(files, false),
        |address| {
            // Code that sets the default would panic in a program with two providers.
            assert!(CryptoProvider::get_default().is_none());
            let (tls, nats) = (format!("tls://{address}"), format!("nats://{address}"));
            vec![
                NatsCheck::connect(&tls).unwrap().into(),
                NatsCheck::connect(&nats).unwrap().into(),
                PubSubCheck::new(NatsPubSub::connect(&tls).unwrap()).into(),
            ]
        },
    );
}

#[test]
fn plain_text_needs_no_roots() {
    tls::alone_with_roots("tls::plain_text_needs_no_roots", "", || {
        let server = crate::start(&[]);
        block_on(passes(NatsCheck::connect(&url(&server)).unwrap()));
        assert!(NatsCheck::connect("tls://localhost").is_err());
    });
}

#[tokio::test]
async fn one_tls_url_rules_out_plain_text() {
    let server = crate::start(&[]);
    let urls = format!("tls://localhost:{},{}", free_port(), url(&server));
    let source = ConnectionSource::connect_with(&urls, ConnectOptions::new());
    assert_run_unhealthy(NatsCheck::new(source.unwrap()), "nats").await;
}

#[tokio::test]
async fn the_options_of_the_service_decide_whether_tls_is_optional() {
    let authority = Authority::new();
    let files = Files::new(&authority, "localhost");
    let strict = ConnectOptions::new().add_root_certificates((&files.root).into());
    let optional = strict.clone().tls_optional();
    let plain = crate::start(&[]);
    let encrypted = start(files, false);
    let check =
        |url: &str, options| NatsCheck::new(ConnectionSource::connect_with(url, options).unwrap());
    assert_run_unhealthy(check(&url(&plain), strict), "has no TLS connection").await;
    passes(check(&url(&plain), optional.clone())).await;
    passes(check(
        &format!("tls://localhost:{}", encrypted.port),
        optional.clone(),
    ))
    .await;
    let url = format!("tls://127.0.0.1:{}", plain.port);
    assert_run_unhealthy(check(&url, optional), "has no TLS connection").await;
}

#[tokio::test]
async fn a_login_and_the_echo_may_take_longer_than_a_run() {
    let files = Files::new(&Authority::new(), "localhost");
    let options = ConnectOptions::new().add_root_certificates((&files.root).into());
    let server = start(files, false);
    recovers_on_a_slow_link(&server, |port| {
        let url = format!("tls://localhost:{port}");
        NatsCheck::new(ConnectionSource::connect_with(&url, options.clone()).unwrap()).into()
    })
    .await;
}

#[tokio::test]
async fn a_private_authority_and_a_client_certificate() {
    let authority = Authority::new();
    let server = start(Files::new(&authority, "localhost"), true);
    let client = Files::new(&authority, "shop");
    let options = ConnectOptions::new()
        .add_root_certificates((&client.root).into())
        .add_client_certificate((&client.certificate).into(), (&client.key).into());
    let url = format!("tls://localhost:{}", server.port);
    passes(NatsCheck::new(
        ConnectionSource::connect_with(&url, options).unwrap(),
    ))
    .await;
}

#[tokio::test]
async fn an_expired_certificate_only_degrades() {
    let authority = Authority::new();
    let files = Files::new(&authority, "localhost");
    let Files {
        certificate, key, ..
    } = &files;
    let tls = format!("tls {{ cert_file: {certificate:?}, key_file: {key:?} }}");
    // Only a server with a configuration file can reload its certificate.
    let server = RefCell::new(Server::start(move |directory, port| {
        let config = directory.join("config");
        fs::write(&config, format!("listen: 127.0.0.1:{port}\n{tls}")).unwrap();
        let mut command = Command::new("nats-server");
        command.arg("--config").arg(config);
        command
    }));
    let url = format!("tls://localhost:{}", server.borrow().port);
    let options = ConnectOptions::new().add_root_certificates((&files.root).into());

    let expire = async {
        let expired = authority.issue("localhost", -1);
        fs::write(certificate, expired.certificate).unwrap();
        fs::write(key, expired.key).unwrap();
        server.borrow().signal(Signal::HUP);
    };
    let restart = async {
        server.borrow_mut().kill();
        server.borrow_mut().restart();
    };
    let source = || ConnectionSource::connect_with(&url, options.clone()).unwrap();
    let check = || NatsCheck::new(source()).into();
    rejected_logins_only_degrade(check, expire, restart, "expired").await;
}
