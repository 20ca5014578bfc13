//! axum servers under load.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use health_core::{Health, Probe};
use health_shutdown::{Phase, StepResult};
use health_testkit::harness::{eventually, until_closed};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::journal::running;

const CLIENTS: usize = 16;
/// How many requests are answered before the shutdown begins.
const WARM_UP_REQUESTS: u64 = 100;
/// A load balancer probes this often, and stops sending after two failures.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);
const FAILURE_THRESHOLD: u32 = 2;
/// Much more than two probes take.
const DRAIN_DELAY: Duration = Duration::from_secs(3);

/// `/` answers after 10 ms, `/ready` with the readiness of the node.
fn app(health: &Health) -> Router {
    let health = health.clone();
    let ready = move || async move {
        if health.verdict(Probe::Ready).passing {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        }
    };
    let hello = || async {
        tokio::time::sleep(Duration::from_millis(10)).await;
        "hello"
    };
    Router::new()
        .route("/", get(hello))
        .route("/ready", get(ready))
}

async fn bind() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// Sends one request, and returns the status code.
async fn request(stream: &mut TcpStream, path: &str) -> io::Result<u16> {
    let request = format!("GET {path} HTTP/1.1\r\nhost: test\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = [0; 1024];
    match stream.read(&mut response).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        // The answers are small, and come in one piece.
        _ => Ok(std::str::from_utf8(&response[9..12])
            .unwrap()
            .parse()
            .unwrap()),
    }
}

/// Sends requests from many clients, half of which keep their connections. Calls `stop` under load,
/// and goes on until readiness has failed twice. Every request must be answered.
async fn load(address: SocketAddr, stop: impl FnOnce()) {
    let (stopped, done) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
    let clients = (0..CLIENTS).map(|client| {
        let (stopped, done) = (Arc::clone(&stopped), Arc::clone(&done));
        tokio::spawn(async move {
            let mut kept = None;
            while !stopped.load(Ordering::Acquire) {
                let mut stream = match kept.take() {
                    Some(stream) => stream,
                    None => TcpStream::connect(address).await.unwrap(),
                };
                assert_eq!(request(&mut stream, "/").await.unwrap(), 200);
                done.fetch_add(1, Ordering::Relaxed);
                kept = (client % 2 == 0).then_some(stream);
            }
        })
    });
    let clients: Vec<_> = clients.collect();

    eventually("the first requests", || {
        Some(done.load(Ordering::Relaxed)).filter(|done| *done < WARM_UP_REQUESTS)
    })
    .await;
    stop();

    let mut failures = 0;
    while failures < FAILURE_THRESHOLD {
        tokio::time::sleep(PROBE_INTERVAL).await;
        let mut stream = TcpStream::connect(address).await.unwrap();
        failures = match request(&mut stream, "/ready").await.unwrap() {
            200 => 0,
            _ => failures + 1,
        };
    }

    stopped.store(true, Ordering::Release);
    for client in clients {
        client.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_follow_readiness_lose_no_request() {
    let (health, shutdown) = running();
    let shutdown = shutdown.drain_delay(DRAIN_DELAY).install().unwrap();
    let (listener, address) = bind().await;

    let (report, ()) = tokio::join!(
        shutdown.serve(|stop| axum::serve(listener, app(&health)).with_graceful_shutdown(stop)),
        load(address, || shutdown.request("a test"))
    );
    assert_eq!(report.exit_code(), 0, "{report}");
    until_closed(address);
}

#[tokio::test]
async fn a_report_is_not_clean_if_a_server_stopped_too_early() {
    for ends_by_itself in [true, false] {
        let (health, shutdown) = running();
        let drain_delay = Duration::from_millis(500);
        let shutdown = shutdown.drain_delay(drain_delay).install().unwrap();

        let announced = shutdown.announced();
        let too_early = async move {
            if !ends_by_itself {
                announced.await;
            }
        };
        let (listener, _) = bind().await;
        let server = |_| axum::serve(listener, app(&health)).with_graceful_shutdown(too_early);
        shutdown.spawn_server("http", server).unwrap();

        if !ends_by_itself {
            shutdown.request("a test");
        }
        // A server that ends by itself begins the shutdown.
        let report = shutdown.run().await;
        assert_eq!(report.exit_code(), 71, "{report}");
        let reason = report.reason.to_string();
        assert_eq!(
            reason.contains("server `http` ended"),
            ends_by_itself,
            "{reason}"
        );
        assert_eq!(report.steps[0].result, Some(StepResult::Failed));
        let error = report.steps[0].error.as_deref().unwrap();
        assert!(error.contains("pass `stop`"), "{error}");
    }
}

#[tokio::test]
async fn a_report_is_not_clean_if_a_server_still_had_requests_at_its_deadline() {
    let (health, shutdown) = running();
    let shutdown = shutdown
        .drain_delay(Duration::ZERO)
        .phase_deadline(Phase::DrainInFlight, Duration::from_millis(200))
        .install()
        .unwrap();

    let (listener, address) = bind().await;
    let (entered, mut requests) = tokio::sync::mpsc::unbounded_channel();
    let hangs = || async move {
        entered.send(()).unwrap();
        std::future::pending::<()>().await;
    };
    let app = app(&health).route("/hangs", get(hangs));
    let server = |stop| axum::serve(listener, app).with_graceful_shutdown(stop);
    shutdown.spawn_server("http", server).unwrap();

    let client = tokio::spawn(async move {
        let mut stream = TcpStream::connect(address).await.unwrap();
        request(&mut stream, "/hangs").await
    });
    requests.recv().await.unwrap();

    shutdown.request("a test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), 71, "{report}");
    assert_eq!(report.steps[0].result, Some(StepResult::Aborted));
    client.abort();
}

#[tokio::test]
async fn a_server_that_panics_begins_a_shutdown() {
    let (_health, shutdown) = running();
    let shutdown = shutdown.drain_delay(Duration::ZERO).install().unwrap();
    let panics = |_| std::future::poll_fn::<(), _>(|_| panic!("a test"));
    let report = shutdown.serve(panics).await;
    assert_eq!(report.steps[0].result, Some(StepResult::Panicked));
}
