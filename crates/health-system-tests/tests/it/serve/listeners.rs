//! Handlers learn who their client is, on each kind of listener.
#![allow(clippy::disallowed_methods, reason = "the tasks end with the test")]
#![allow(deprecated, reason = "the tests use *ring*, which builds faster")]

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, Request};
use axum::routing::{any, get};
use axum::{Router, http, serve::Listener};
use health_core::Health;
use health_http::axum::Stop;
use health_shutdown::Shutdown;
use health_testkit::authority::Authority;
use health_testkit::harness::until_closed;
use health_testkit::log::Log;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream, unix};
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{Duration, sleep};
use tokio_rustls::rustls::crypto::ring::default_provider;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};
use tonic::transport::server::UdsConnectInfo;
use tonic::transport::{Certificate, Identity, ServerTlsConfig};
use tower::limit::GlobalConcurrencyLimitLayer;

/// Longer than a connection without a request is kept.
const WORK: Duration = Duration::from_secs(3);

struct TlsListener(TcpListener, TlsAcceptor);

impl Listener for TlsListener {
    type Io = server::TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        let (stream, address) = Listener::accept(&mut self.0).await;
        (self.1.accept(stream).await.unwrap(), address)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

fn node() -> (Health, Shutdown) {
    let health = Health::new();
    let shutdown = Shutdown::builder(&health).drain_delay(Duration::ZERO);
    (health, shutdown.install().unwrap())
}

pub(super) async fn bind() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// Begins the shutdown, and responds with `text` in the middle of it.
async fn stop_and_respond(shutdown: Shutdown, text: String) -> String {
    shutdown.request("test");
    sleep(WORK).await;
    text
}

async fn body_of(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> String {
    let request = b"GET / HTTP/1.1\r\nhost: a\r\n\r\n";
    stream.write_all(request).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}

async fn assert_responds(shutdown: &Shutdown, client: impl Future<Output = String>, body: &str) {
    let (report, received) = tokio::join!(shutdown.run(), client);
    assert_eq!(report.exit_code(), 0, "{report}");
    assert_eq!(received, body);
}

fn key_pair(authority: &Authority) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
    let identity = authority.issue("localhost", 1);
    let certificate = CertificateDer::from_pem_slice(identity.certificate.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).unwrap();
    (vec![certificate], key)
}

pub(super) async fn connect_tls(
    address: SocketAddr,
    authority: &Authority,
) -> client::TlsStream<TcpStream> {
    let mut roots = RootCertStore::empty();
    let root = CertificateDer::from_pem_slice(authority.root.as_bytes()).unwrap();
    roots.add(root).unwrap();
    let (chain, key) = key_pair(authority);
    let config = ClientConfig::builder_with_provider(default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)
        .unwrap();

    let stream = TcpStream::connect(address).await.unwrap();
    let connector = TlsConnector::from(Arc::new(config));
    let name = "localhost".try_into().unwrap();
    connector.connect(name, stream).await.unwrap()
}

/// Stands for a flood: the queue of its port never becomes empty.
struct Flooded;

impl Listener for Flooded {
    type Io = tokio::io::Empty;
    type Addr = ();

    async fn accept(&mut self) -> (Self::Io, ()) {
        tokio::task::consume_budget().await;
        (tokio::io::empty(), ())
    }

    fn local_addr(&self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn a_flood_of_connections_does_not_keep_the_port_open() {
    let (health, shutdown) = node();
    let server = health_http::axum::serve(Flooded, Router::new(), &health);
    shutdown.request("test");
    let report = shutdown.serve(server).await;
    assert_eq!(report.exit_code(), 0, "{report}");
}

#[tokio::test]
async fn axum_gives_the_address_of_a_client_of_a_tls_listener() {
    let (health, shutdown) = node();
    let authority = Authority::new();
    let (chain, key) = key_pair(&authority);
    let config = ServerConfig::builder_with_provider(default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .unwrap();
    let (listener, address) = bind().await;
    let listener = TlsListener(listener, Arc::new(config).into());

    let handle = shutdown.clone();
    let handler = get(|ConnectInfo(client): ConnectInfo<SocketAddr>| {
        stop_and_respond(handle, client.to_string())
    });
    let server = health_http::axum::serve(listener, Router::new().route("/", handler), &health);
    shutdown.spawn_server("server", server).unwrap();

    let stream = connect_tls(address, &authority).await;
    let client = stream.get_ref().0.local_addr().unwrap().to_string();
    assert_responds(&shutdown, body_of(stream), &client).await;
}

#[tokio::test]
async fn axum_serves_a_unix_socket() {
    let (health, shutdown) = node();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("socket");
    let listener = UnixListener::bind(&path).unwrap();

    let handle = shutdown.clone();
    let handler = get(|ConnectInfo(client): ConnectInfo<unix::SocketAddr>| {
        stop_and_respond(handle, client.is_unnamed().to_string())
    });
    let server = health_http::axum::serve(listener, Router::new().route("/", handler), &health);
    shutdown.spawn_server("server", server).unwrap();

    let stream = UnixStream::connect(path).await.unwrap();
    assert_responds(&shutdown, body_of(stream), "true").await;
}

#[tokio::test]
async fn tonic_gives_the_certificate_of_its_client() {
    // The workspace's tests may have two providers, between which tonic does not choose.
    let _ = default_provider().install_default();
    let (health, shutdown) = node();
    let authority = Authority::new();
    let identity = authority.issue("localhost", 1);
    let tls = ServerTlsConfig::new()
        .identity(Identity::from_pem(identity.certificate, identity.key))
        .client_ca_root(Certificate::from_pem(&authority.root));
    let (listener, address) = bind().await;

    let handle = shutdown.clone();
    let app = Router::new().fallback(|request: Request| {
        let certificates = tonic::Request::from_http(request).peer_certs();
        stop_and_respond(handle, certificates.unwrap().len().to_string())
    });
    let server = health_http::tonic::serve(listener, &health, |server| {
        let mut server = server.accept_http1(true).tls_config(tls)?;
        Ok(server.add_routes(app.into()))
    });
    shutdown.spawn_server("server", server).unwrap();

    let stream = connect_tls(address, &authority).await;
    assert_responds(&shutdown, body_of(stream), "1").await;
}

#[tokio::test]
async fn tonic_tells_the_clients_of_a_unix_socket_apart() {
    let (health, shutdown) = node();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("socket");
    let listener = UnixListener::bind(&path).unwrap();

    let handle = shutdown.clone();
    let app = Router::new().fallback(|request: Request| {
        let info = request.extensions().get::<UdsConnectInfo>().unwrap();
        stop_and_respond(handle, info.peer_cred.unwrap().pid().unwrap().to_string())
    });
    let server = health_http::tonic::serve(listener, &health, |server| {
        Ok(server.accept_http1(true).add_routes(app.into()))
    });
    shutdown.spawn_server("server", server).unwrap();

    let stream = UnixStream::connect(&path).await.unwrap();
    let mut stuck = UnixStream::connect(&path).await.unwrap();
    stuck.write_all(b"GET / HTTP/1.1\r\n").await.unwrap();
    let process = std::process::id().to_string();
    assert_responds(&shutdown, body_of(stream), &process).await;
}

#[tokio::test]
async fn tonic_keeps_a_call_that_waits_for_a_concurrency_limit() {
    let (health, shutdown) = node();
    let (listener, address) = bind().await;

    let started = Arc::new(Notify::new());
    let notify = Arc::clone(&started);
    let work = any(async move || {
        notify.notify_one();
        sleep(WORK).await;
    });
    let server = health_http::tonic::serve(listener, &health, |server| {
        let mut server = server.layer(GlobalConcurrencyLimitLayer::new(1));
        Ok(server.add_routes(Router::new().route("/", work).into()))
    });
    shutdown.spawn_server("server", server).unwrap();

    let mut responses = Vec::new();
    for _ in 0..2 {
        let stream = TcpStream::connect(address).await.unwrap();
        let (mut client, mut connection) = h2::client::handshake(stream).await.unwrap();
        let mut pings = connection.ping_pong().unwrap();
        tokio::spawn(connection);
        let request = http::Request::get("http://a/").body(()).unwrap();
        responses.push(client.send_request(request, true).unwrap().0);
        // The second ping follows the request.
        for _ in 0..2 {
            pings.ping(h2::Ping::opaque()).await.unwrap();
        }
    }
    started.notified().await;
    shutdown.request("test");

    assert_eq!(shutdown.run().await.exit_code(), 0);
    for response in responses {
        assert_eq!(response.await.unwrap().status(), 200);
    }
}

#[tokio::test]
async fn tonic_closes_its_port_before_the_drain_and_does_not_wait_for_a_client_without_a_byte() {
    let log = Log::up_to(tracing::Level::INFO);
    let _capture = log.capture();
    let (health, shutdown) = node();
    let (listener, address) = bind().await;

    let handle = shutdown.clone();
    let app = Router::new().fallback(async move |stop: Stop| {
        handle.request("test");
        stop.requested().await;
        spawn_blocking(move || until_closed(address)).await.unwrap();
        "closed"
    });
    let server = health_http::tonic::serve(listener, &health, |mut server| {
        Ok(server.add_routes(app.into()))
    });
    shutdown.spawn_server("server", server).unwrap();

    let _silent = TcpStream::connect(address).await.unwrap();
    let stream = TcpStream::connect(address).await.unwrap();
    let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let request = http::Request::get("http://a/").body(()).unwrap();
    let (response, _) = client.send_request(request, true).unwrap();

    assert_eq!(shutdown.run().await.exit_code(), 0);
    assert_eq!(response.await.unwrap().status(), 200);
    let text = log.text();
    assert!(text.contains("closing idle connections"), "{text}");
    assert!(!text.contains("waiting for HTTP/2 clients"), "{text}");
}
