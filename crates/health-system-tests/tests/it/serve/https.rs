//! Runs the listener of `docs/recipes/https.md` with clients that stall, and with too many.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use axum::Router;
use axum::body::Bytes;
use axum::routing::post;
use axum::serve::Listener as _;
use health_core::Health;
use health_shutdown::{Shutdown, StepResult};
use health_testkit::authority::Authority;
use health_testkit::harness::WAIT_LIMIT;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Duration, timeout};

use super::listeners::{bind, connect_tls};
use crate::process::{Node, binary};

mod recipe {
    include!(concat!(env!("OUT_DIR"), "/with_tls.rs"));
}

/// Returns a folder, and the files of the chain and of the key in it.
fn write_identity(authority: &Authority) -> (TempDir, [PathBuf; 2]) {
    let identity = authority.issue("localhost", 1);
    let folder = tempfile::tempdir().unwrap();
    let [chain, key] = ["chain.pem", "key.pem"].map(|name| folder.path().join(name));
    fs::write(&chain, identity.certificate).unwrap();
    fs::write(&key, identity.key).unwrap();
    (folder, [chain, key])
}

#[tokio::test]
async fn the_service_recovers_from_a_burst_past_its_limit_of_descriptors() {
    let authority = Authority::new();
    let (_folder, files) = write_identity(&authority);
    let mut command = Command::new("sh");
    command.args(["-c", r#"ulimit -n 64 && exec "$0" "$@""#]);
    let mut service = Node::start_by(command.arg(binary("https")).args(files));
    let address = service.address.strip_prefix("https://").unwrap();
    let address = address.parse().unwrap();

    let mut burst = Vec::new();
    for _ in 0..100 {
        burst.push(TcpStream::connect(address).await.unwrap());
    }
    service.wait_for_output("Too many open files");
    drop(burst);

    let client = timeout(WAIT_LIMIT, connect_tls(address, &authority)).await;
    let mut client = client.unwrap();
    let request = b"GET /livez HTTP/1.1\r\nhost: a\r\n\r\n";
    client.write_all(request).await.unwrap();
    let mut status = [0; 12];
    client.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
}

#[tokio::test]
async fn a_first_response_does_not_wait_for_an_acknowledgement() {
    let authority = Authority::new();
    let (_folder, [chain, key]) = write_identity(&authority);
    let (listener, address) = bind().await;
    let mut listener = recipe::with_tls(listener, &chain, &key).unwrap();

    let ((stream, _), _client) = tokio::join!(listener.accept(), connect_tls(address, &authority));
    assert!(stream.get_ref().0.nodelay().unwrap());
}

#[tokio::test]
async fn a_stalled_client_holds_up_no_other_and_costs_no_job() {
    const HALF_A_HEADER: &str = "POST / HTTP/1.1\r\nhost: a\r\n";
    let upload = format!("{HALF_A_HEADER}content-length: 9\r\n\r\nx");

    tokio::join!(
        stop_with("", 0),
        stop_with(HALF_A_HEADER, 0),
        stop_with(&upload, 124),
    );
}

/// Stops a service while one client has not begun its handshake, and another has sent `text`.
async fn stop_with(text: &str, code: u8) {
    let authority = Authority::new();
    let (_folder, [chain, key]) = write_identity(&authority);
    let (listener, address) = bind().await;
    let listener = recipe::with_tls(listener, &chain, &key).unwrap();

    let health = Health::new();
    let builder = Shutdown::builder(&health).drain_delay(Duration::ZERO);
    let shutdown = builder.deadline(Duration::from_secs(10)).install().unwrap();
    // The worker ends only when the router is gone.
    let (jobs, mut queue) = mpsc::unbounded_channel();
    let worker = |_| async move { while queue.recv().await.is_some() {} };
    let timeout = Duration::from_mins(1);
    shutdown.spawn_worker("writer", timeout, worker).unwrap();
    let submit = post(async move |job: Bytes| jobs.send(job).unwrap());
    let server = health_http::axum::serve(listener, Router::new().route("/", submit), &health);
    shutdown.spawn_server("server", server).unwrap();

    let _before_handshake = TcpStream::connect(address).await.unwrap();
    let mut stalled = connect_tls(address, &authority).await;
    stalled.write_all(text.as_bytes()).await.unwrap();
    let mut other = connect_tls(address, &authority).await;
    other
        .write_all(b"POST / HTTP/1.1\r\nhost: a\r\n\r\n")
        .await
        .unwrap();
    let mut status = [0; 12];
    other.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");

    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), code, "{text:?}: {report}");
    assert_eq!(report.steps[1].result, Some(StepResult::Done), "{report}");
}
