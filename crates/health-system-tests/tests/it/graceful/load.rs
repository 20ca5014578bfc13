//! A shutdown loses no request of clients that follow readiness, as a load balancer does.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use super::service::Graceful;
use crate::process::{Node, until};

const CLIENTS: u64 = 128;
/// How many requests are answered before the shutdown begins.
const BEFORE: u64 = 20_000;
/// The interval and the failure threshold of the clients.
const PROBE_EVERY: Duration = Duration::from_secs(1);
const FAILURES: u32 = 2;
/// Ends a test that hangs.
const HANG: Duration = Duration::from_mins(1);

#[test]
fn no_request_is_lost_by_clients_that_follow_readiness() {
    let service = Graceful::start(&["--drain-delay", "6s"]);
    service.wait_until_ready();
    let ready = || service.probe("/ready");
    stop_under_load(&service.address, "done\n", ready, || service.signal("TERM"));
    let end = service.end();
    assert_eq!(end.code, Some(0), "{end:?}");
}

#[test]
fn the_axum_service_loses_no_request() {
    let arguments = ["--listen", "127.0.0.1:0", "--drain-delay", "6s"];
    loses_no_request(Node::start_example("axum_service", &arguments));
}

#[test]
fn the_axum_service_keeps_an_accepted_order() {
    let journal = tempfile::NamedTempFile::new().unwrap();
    let path = journal.path().to_str().unwrap();
    let arguments = [
        "--listen",
        "127.0.0.1:0",
        "--drain-delay",
        "0s",
        "--journal",
        path,
    ];
    let service = Node::start_example("axum_service", &arguments);
    service.wait_for("/ready", 200);
    assert_eq!(post_order(&service), "HTTP/1.1 202");
    service.signal("TERM");
    assert_eq!(service.end().0.code(), Some(0));
    assert_eq!(std::fs::read_to_string(path).unwrap(), "tea\n");
}

#[test]
fn the_axum_service_accepts_no_order_on_a_full_disk() {
    let arguments = ["--listen", "127.0.0.1:0", "--journal", "/dev/full"];
    let service = Node::start_example("axum_service", &arguments);
    service.wait_for("/ready", 200);
    assert_eq!(post_order(&service), "HTTP/1.1 503");
    service.wait_for("/ready", 503);
    assert_eq!(post_order(&service), "HTTP/1.1 503");
    assert_eq!(service.end().0.code(), Some(70));
}

/// Orders tea, and returns the start of the response.
fn post_order(service: &Node) -> String {
    let mut client = TcpStream::connect(service.address.strip_prefix("http://").unwrap()).unwrap();
    let request = "POST /orders HTTP/1.1\r\nhost: a\r\ncontent-length: 3\r\n\r\ntea";
    client.write_all(request.as_bytes()).unwrap();
    std::io::read_to_string(client.take(12)).unwrap()
}

#[test]
fn the_actix_service_loses_no_request() {
    loses_no_request(Node::start_example("actix_service", &[]));
}

fn loses_no_request(service: Node) {
    service.wait_for("/ready", 200);
    let address = service.address.strip_prefix("http://").unwrap();
    // An open page does not delay the end.
    let mut page = TcpStream::connect(address).unwrap();
    page.write_all(b"GET /health/events HTTP/1.1\r\nhost: service\r\n\r\n")
        .unwrap();
    let ready = || service.get("/ready").0;
    stop_under_load(address, "hello\n", ready, || service.signal("TERM"));
    let (status, _) = service.end();
    assert_eq!(status.code(), Some(0));
}

/// Clients send requests to `/`, whose answer ends in `body`, until readiness has failed twice.
/// Each request must be answered.
fn stop_under_load(address: &str, body: &str, ready: impl Fn() -> u16, stop: impl FnOnce()) {
    let (left, done) = (AtomicBool::new(false), AtomicU64::new(0));
    std::thread::scope(|scope| {
        for client in 0..CLIENTS {
            let (left, done) = (&left, &done);
            scope.spawn(move || {
                let mut kept = None;
                while !left.load(Ordering::Acquire) {
                    let stream = kept.take().unwrap_or_else(|| connect(address));
                    kept = request(stream, body).filter(|_| client % 2 == 0);
                    done.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        until("much load", || done.load(Ordering::Relaxed) > BEFORE);
        stop();
        let mut failures = 0;
        while failures < FAILURES {
            std::thread::sleep(PROBE_EVERY);
            failures = if ready() == 200 { 0 } else { failures + 1 };
        }
        left.store(true, Ordering::Release);
    });
}

fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(HANG)).unwrap();
    stream
}

/// Sends a request, which must be answered. Returns the connection if it stays open.
fn request(mut stream: TcpStream, body: &str) -> Option<TcpStream> {
    stream
        .write_all(b"GET / HTTP/1.1\r\nhost: service\r\n\r\n")
        .unwrap();
    let (mut got, mut chunk) = (Vec::new(), [0; 1024]);
    while !got.ends_with(body.as_bytes()) {
        match stream.read(&mut chunk) {
            Ok(0) => panic!("{}", ErrorKind::UnexpectedEof),
            Ok(read) => got.extend_from_slice(&chunk[..read]),
            Err(error) => panic!("{error}"),
        }
    }
    let answer = String::from_utf8(got).unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    (!answer.contains("connection: close")).then_some(stream)
}
