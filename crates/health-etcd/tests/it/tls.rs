//! The store and the check over mutual TLS.

use std::fs::write;

use etcd_client::{Certificate, Client, ConnectOptions, Identity, TlsOptions};
use health_core::{CheckExt, CheckState};
use health_etcd::{ConnectionSource, EtcdCheck, EtcdStore};
use health_testkit::authority::Authority;
use health_testkit::cluster;
use health_testkit::harness::{Monitored, result};
use health_testkit::server::{Server, free_port};

use crate::member;

#[tokio::test(flavor = "multi_thread")]
async fn the_server_and_the_members_verify_each_other() {
    let authority = Authority::new();
    let (own, client) = (
        authority.issue("localhost", 60),
        authority.issue("shop", 60),
    );
    let root = authority.root.clone();
    let peer = free_port();
    let server = Server::start(move |directory, port| {
        let url = format!("https://localhost:{port}");
        let mut command = member(directory, port, "alone", &[("alone", peer)]);
        command.arg("--client-cert-auth");
        for (option, file, content) in [
            ("--trusted-ca-file", "root.pem", &root),
            ("--cert-file", "cert.pem", &own.certificate),
            ("--key-file", "key.pem", &own.key),
        ] {
            write(directory.join(file), content).unwrap();
            command.arg(option).arg(directory.join(file));
        }
        // The last value counts.
        command.args([
            "--listen-client-urls",
            &url,
            "--advertise-client-urls",
            &url,
        ]);
        command
    });

    let endpoint = format!("https://localhost:{}", server.port);
    let trusting = TlsOptions::new().ca_certificate(Certificate::from_pem(&authority.root));
    let identity = Identity::from_pem(&client.certificate, &client.key);
    let known = ConnectOptions::new().with_tls(trusting.clone().identity(identity));
    let connect = |options| ConnectionSource::connect_with(&endpoint, options).unwrap();
    let check = EtcdCheck::new(connect(known.clone()));
    let monitored = Monitored::start(check.thresholds(1, 1));
    monitored.run_until("a leader", CheckState::healthy).await;
    monitored.stop().await;
    let shared = Client::connect([&endpoint], Some(known.clone())).await;
    for store in [
        EtcdStore::new(connect(known)),
        EtcdStore::new(shared.unwrap()),
    ] {
        cluster::add_to_count(&store, 10).await;
    }

    let unknown = ConnectOptions::new().with_tls(trusting);
    let state = result(EtcdCheck::new(connect(unknown))).await;
    assert!(!state.healthy(), "{state:?}");
    assert!(state.message.contains("cannot be reached"), "{state:?}");
}
