//! Servers that accept only TLS.

use std::time::Duration;

use etcd_client::{Certificate, Client, ConnectOptions, Identity, TlsOptions};
use health_checks::distributed::KeyValueCheck;
use health_etcd::{ConnectionSource, EtcdCheck, EtcdKeyValue, EtcdStore};
use health_testkit::assertions::assert_unhealthy;
use health_testkit::authority::Authority;
use health_testkit::cluster;
use health_testkit::harness::result;
use health_testkit::server::{Server, free_port};
use health_testkit::tls::{self, Files, passes};

use crate::member;

pub(crate) fn start(files: Files, requires_client_certificate: bool) -> Server {
    let peer = free_port();
    Server::start(move |directory, port| {
        let url = format!("https://127.0.0.1:{port}");
        let mut command = member(directory, port, "alone", &[("alone", peer)]);
        // The last value counts.
        command.args(["--listen-client-urls", &url]);
        command.args(["--advertise-client-urls", &url]);
        command.args(["--cert-file", &files.certificate, "--key-file", &files.key]);
        if requires_client_certificate {
            command.args(["--client-cert-auth", "--trusted-ca-file", &files.root]);
        }
        command
    })
}

#[test]
fn https_verifies_the_server() {
    tls::verifies_the_server(
        "tls::https_verifies_the_server",
        |files| start(files, false),
        |address| {
            let url = format!("https://{address}");
            let timeout = |options: ConnectOptions| options.with_timeout(Duration::from_secs(60));
            vec![
                EtcdCheck::connect(&url).unwrap().into(),
                EtcdCheck::new(ConnectionSource::connect_with(&url, timeout).unwrap()).into(),
                KeyValueCheck::new(EtcdKeyValue::connect(&url).unwrap()).into(),
            ]
        },
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_server_and_the_members_verify_each_other() {
    let authority = Authority::new();
    let server = start(Files::new(&authority, "localhost"), true);
    let client = Files::new(&authority, "shop");
    let endpoint = format!("https://localhost:{}", server.port);
    let root = format!("cacert={}", client.root);
    let identity = format!("cert={}&key={}", client.certificate, client.key);
    let url = format!("{endpoint}?{root}&{identity}");
    passes(EtcdCheck::connect(&url).unwrap()).await;
    // An endpoint without a scheme must not fall back to plain text.
    let (down, up) = (free_port(), server.port);
    let list = format!("https://localhost:{down},localhost:{up}?{root}&{identity}");
    passes(EtcdCheck::connect(&list).unwrap()).await;

    let read = |path| std::fs::read(path).unwrap();
    let tls = TlsOptions::new()
        .ca_certificate(Certificate::from_pem(&authority.root))
        .identity(Identity::from_pem(
            read(&client.certificate),
            read(&client.key),
        ));
    for endpoint in [&endpoint, &format!("localhost:{up}")] {
        let with_tls =
            ConnectionSource::connect_with(endpoint, |options| options.with_tls(tls.clone()));
        passes(EtcdCheck::new(with_tls.unwrap())).await;
    }
    let shared = Client::connect([&endpoint], Some(ConnectOptions::new().with_tls(tls))).await;
    for store in [
        EtcdStore::connect(&url, "shop").unwrap(),
        EtcdStore::new(shared.unwrap(), "shop"),
    ] {
        cluster::add_to_count(&store, 10).await;
    }

    let other = Files::new(&Authority::named("Other"), "other");
    for (url, words) in [
        (format!("{endpoint}?{root}"), "cannot be reached"),
        (
            format!("{endpoint}?cacert={}&{identity}", other.root),
            "UnknownIssuer",
        ),
        (url.replace("localhost", "127.0.0.1"), "not valid for name"),
    ] {
        assert_unhealthy(&*result(EtcdCheck::connect(&url).unwrap()).await, words);
    }
    assert!(EtcdCheck::connect(&format!("{endpoint}?cacert={}", client.key)).is_err());
}
