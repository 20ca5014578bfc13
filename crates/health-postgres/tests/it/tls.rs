//! TLS with the connector of a service: certificates that are verified and refused, and a server
//! without TLS.

use std::sync::Arc;

use health_core::model::Cause;
use health_postgres::{ConnectionSource, PostgresCheck};
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Config, NoTls, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use health_testkit::assertions::{assert_failed_with, detail};
use health_testkit::authority::Authority;
use health_testkit::harness::{Monitored, result};
use health_testkit::postgres;
use health_testkit::server::PASSWORD;

/// A connector that trusts one root.
fn trusting(root: &str) -> MakeRustlsConnect {
    let mut roots = RootCertStore::empty();
    let root = CertificateDer::from_pem_slice(root.as_bytes()).unwrap();
    roots.add(root).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    MakeRustlsConnect::new(config)
}

fn at(host: &str, port: u16, mode: SslMode) -> Config {
    let mut config = Config::new();
    config
        .host(host)
        .port(port)
        .user("app")
        .password(PASSWORD)
        .dbname("service")
        .ssl_mode(mode);
    config
}

fn check<T>(config: Config, tls: T) -> PostgresCheck
where
    T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
    T::Stream: Send,
    T::TlsConnect: Send,
    <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
{
    PostgresCheck::new(ConnectionSource::connect_with(config, tls).unwrap())
}

#[tokio::test]
async fn a_server_without_tls() {
    let server = postgres::start().await;
    let connector = trusting(&Authority::new().root);
    let config = |mode| at("127.0.0.1", server.port, mode);
    let state = result(check(config(SslMode::Prefer), connector.clone())).await;
    assert!(state.healthy(), "{state:?}");
    assert_eq!(detail(&state, "tls"), "\"none\"");
    for required in [
        check(config(SslMode::Require), connector),
        check(config(SslMode::Require), NoTls),
    ] {
        assert_failed_with(&*result(required).await, "no TLS");
    }
    postgres::end(server);
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_are_verified() {
    let authority = Authority::new();
    let server = postgres::start_with_tls(authority.issue("localhost", 60)).await;
    let port = server.port;

    // The check resolves the name, and the certificate is still verified for it.
    let trusted = at("localhost", port, SslMode::Require);
    let monitored = Monitored::start(check(trusted, trusting(&authority.root)));
    let state = monitored.run_now().await;
    assert!(state.healthy(), "{state:?}");
    assert_eq!(detail(&state, "tls"), "\"as configured\"");
    let admin = postgres::admin(port).await;
    let sql = "SELECT bool_and(ssl) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) \
        WHERE application_name = 'health-check'";
    let uses_tls: Option<bool> = admin.query_one(sql, &[]).await.unwrap().get(0);
    assert_eq!(uses_tls, Some(true), "as the server sees it");
    // The same on the connection that is kept.
    assert_eq!(
        detail(&*monitored.run_now().await, "tls"),
        "\"as configured\""
    );
    monitored.stop().await;

    // The certificate is not for this address, or not of this authority.
    let elsewhere = Authority::named("Another Root");
    for (host, root) in [
        ("127.0.0.1", &authority.root),
        ("localhost", &elsewhere.root),
    ] {
        for mode in [SslMode::Prefer, SslMode::Require] {
            let state = result(check(at(host, port, mode), trusting(root))).await;
            assert_failed_with(&state, "no TLS connection");
            assert_eq!(state.cause, Cause::Reported);
        }
    }

    // Without a connector.
    let plain = at("localhost", port, SslMode::Prefer);
    let state = result(check(plain, NoTls)).await;
    assert!(state.healthy(), "{state:?}");
    assert_eq!(detail(&state, "tls"), "\"none\"");
    postgres::end(server);
}
