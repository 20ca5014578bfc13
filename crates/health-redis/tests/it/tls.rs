//! Servers that accept only TLS.

use health_checks::distributed::{KeyValueCheck, PubSubCheck};
use health_core::Registration;
use health_redis::DatabaseRole::Primary;
use health_redis::lag::RedisPrimary;
use health_redis::{ConnectionSource, RedisCheck, RedisKeyValue, RedisPubSub, Tls};
use health_testkit::assertions::{assert_run_unhealthy, wait_for_cleanup};
use health_testkit::authority::Authority;
use health_testkit::lag::as_check;
use health_testkit::outage::{recovers_from_hang, recovers_on_a_slow_link};
use health_testkit::server::Server;
use health_testkit::tls::{self, Files, passes};

use crate::command;

pub(crate) fn arguments(files: &Files, port: u16) -> Vec<String> {
    let options = [
        ["--tls-port", &port.to_string()],
        ["--tls-ca-cert-file", &files.root],
        ["--tls-cert-file", &files.certificate],
        ["--tls-key-file", &files.key],
    ];
    options.concat().into_iter().map(String::from).collect()
}

fn start(files: Files, client_certificates: &'static str) -> Server {
    Server::start(move |directory, port| {
        let mut command = command(directory, 0, &["--tls-auth-clients", client_certificates]);
        command.args(arguments(&files, port));
        command
    })
}

fn checks(url: &str) -> Vec<Registration> {
    vec![
        RedisCheck::connect(url).unwrap().into(),
        KeyValueCheck::new(RedisKeyValue::connect(url).unwrap()).into(),
        PubSubCheck::new(RedisPubSub::connect(url).unwrap()).into(),
        as_check(RedisPrimary::connect(url, 0).unwrap()),
    ]
}

#[test]
fn rediss_verifies_the_server() {
    tls::verifies_the_server(
        "tls::rediss_verifies_the_server",
        |files| start(files, "no"),
        |address| checks(&format!("rediss://{address}")),
    );
}

#[tokio::test]
async fn insecure_accepts_any_certificate() {
    let server = start(Files::new(&Authority::new(), "other"), "no");
    let url = format!("rediss://localhost:{}#insecure", server.port);
    for check in checks(&url) {
        passes(check).await;
    }
    recovers_from_hang(&server, RedisCheck::connect(&url).unwrap().into()).await;
    wait_for_cleanup(server.port).await;
    let plain = RedisCheck::connect(&crate::url(&server)).unwrap();
    assert_run_unhealthy(plain, "closed the connection").await;
}

#[tokio::test]
async fn a_login_and_the_commands_may_take_longer_than_a_run() {
    let server = start(Files::new(&Authority::new(), "localhost"), "no");
    let check = |port| RedisCheck::connect(&format!("rediss://127.0.0.1:{port}#insecure")).unwrap();
    tokio::join!(
        recovers_on_a_slow_link(&server, |port| check(port).into()),
        recovers_on_a_slow_link(&server, |port| check(port).expect_role(Primary).into()),
    );
}

#[tokio::test]
async fn a_private_authority_and_a_client_certificate() {
    let authority = Authority::new();
    let server = start(Files::new(&authority, "localhost"), "yes");
    let url = format!("rediss://localhost:{}", server.port);
    let check = |tls| RedisCheck::new(ConnectionSource::connect_with(&url, tls).unwrap());
    let anonymous = Tls::with_roots_pem(&authority.root).unwrap();
    assert_run_unhealthy(check(anonymous.clone()), "redis").await;
    let client = authority.issue("shop", 60);
    let certificate = health_redis::ClientCertificate::from_pem(client.certificate, client.key);
    let tls = anonymous.client_certificate(certificate.unwrap());
    passes(check(tls.clone())).await;
    passes(PubSubCheck::new(
        RedisPubSub::connect_with(&url, tls).unwrap(),
    ))
    .await;
}
