//! Stops a process while one client is stuck or busy. The process stores its jobs only once that
//! client's connection is gone.
#![allow(clippy::disallowed_methods, reason = "each client has a thread")]

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::thread::{self, sleep};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::Request;
use health_testkit::harness::{WAIT_LIMIT, block_on, until_closed};

use crate::process::Node;
use crate::streams::UPGRADE;

const JOBS: usize = 20;
const HALF_A_HEADER: &str = "POST /upload HTTP/1.1\r\nhost: a\r\n";
const HTTP2_PREFACE: &str = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// Opens both windows to 1 GiB, and requests `/megabytes/32`.
const HTTP2_DOWNLOAD: &str = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\
    \0\0\x06\x04\0\0\0\0\0\0\x04\x40\0\0\0\
    \0\0\x04\x08\0\0\0\0\0\x40\0\0\0\
    \0\0\x1d\x01\x05\0\0\0\x01\x02\x03GET\x06\x04http\x04\x0d/megabytes/32\x01\x01a";
const PAUSE: Duration = Duration::from_secs(8);

const IDLE: &str = "closed 1 connection that was idle for 2 s";
const STALLED: &str = "cut off 1 connection that was waiting for the client";
const IN_USE: &str = "cut off 1 connection that was still in use";
const RELEASED: &str = "closing 1 connection that was upgraded without `Stop`";

/// What the client has got, and the connection that it keeps until the process has ended.
type Client = (bool, Option<TcpStream>);
/// The name, the client, whether its response is complete, the exit code, and the line of the log
/// about its connection.
type Row = (
    &'static str,
    fn(&Service) -> Client,
    bool,
    i32,
    Option<&'static str>,
);

#[rustfmt::skip]
const REQUESTS: &[Row] = &[
    ("half a header", |s| s.stall(HALF_A_HEADER), false, 0, Some(IDLE)),
    ("half a header that is completed while the runtime is blocked", complete_header_late, true, 0, None),
    ("a header that trickles in", |s| s.trickle("GET / HTTP/1.1\r\nx: "), false, 0, Some(STALLED)),
    ("a sleeping HTTP/2 client", |s| s.stall(HTTP2_PREFACE), false, 0, Some(IDLE)),
    ("a stalled upload", |s| s.stall(&upload(1_000)), false, 0, Some(STALLED)),
    ("an upload that pauses", pause_upload, true, 0, None),
    ("an upload that still moves", |s| s.trickle(&upload(1_000)), false, 124, Some(IN_USE)),
    ("an unread response", |s| s.stall(&get("/megabytes/32")), false, 0, Some(STALLED)),
    ("a download that pauses", |s| s.read_after(PAUSE, &get("/megabytes/32")), true, 0, None),
    ("a download that still moves", read_slowly, false, 124, Some(IN_USE)),
    ("a handler that ends in time", |s| s.read_after(Duration::ZERO, &get("/sleep/8")), true, 0, None),
    ("a handler that still works", |s| s.stall(&get("/sleep/99")), false, 124, Some(IN_USE)),
    ("the same with a pipelined request", |s| s.stall(&get("/sleep/99").repeat(2)), false, 124, Some(IN_USE)),
    ("HTTP/2: an unread response, with pings", |s| s.http2("/megabytes/1", Http2::Stalls), false, 0, Some(STALLED)),
    ("HTTP/2: an unread response that fills the socket", |s| s.stall(HTTP2_DOWNLOAD), false, 0, Some(STALLED)),
    ("HTTP/2: a download that pauses", |s| s.http2("/megabytes/1", Http2::Pauses), true, 0, None),
    ("HTTP/2: a download that still moves", |s| s.http2("/megabytes/32", Http2::Crawls), false, 124, Some(IN_USE)),
    ("HTTP/2: a handler that still works", |s| s.http2("/sleep/99", Http2::Stalls), false, 124, Some(IN_USE)),
];

#[rustfmt::skip]
const SOCKETS: &[Row] = &[
    ("it holds `Stop`, and finishes", |s| s.read_after(Duration::ZERO, &socket("held/finishing")), true, 0, None),
    ("it holds `Stop`, and waits for its client", |s| s.stall(&socket("held/reading")), false, 0, Some(STALLED)),
    ("it holds `Stop`, and still works", |s| s.stall(&socket("held/working")), false, 124, Some(IN_USE)),
    ("it ignores the shutdown", |s| s.stall(&socket("reading")), false, 0, Some(RELEASED)),
    ("it ignores the shutdown, and only pushes", |s| s.stall(&socket("pushing")), false, 0, Some(IN_USE)),
    ("a step waits for it", |s| s.read_after(Duration::ZERO, &socket("tracked")), true, 0, Some(RELEASED)),
];

#[test]
fn no_client_costs_the_jobs_and_the_exit_code_says_whether_work_was_cut() {
    let axum = REQUESTS.iter().chain(SOCKETS).map(|row| ("axum", row));
    let tonic = REQUESTS.iter().map(|row| ("tonic", row));

    let mismatches: Vec<_> = thread::scope(|scope| {
        let rows = axum.chain(tonic);
        let runs = rows.map(|(server, row)| scope.spawn(move || find_mismatch(server, row)));
        let runs: Vec<_> = runs.collect();
        let results = runs.into_iter().map(|run| run.join().unwrap());
        results.flatten().collect()
    });
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

fn find_mismatch(server: &str, &(name, client, is_complete, code, line): &Row) -> Option<String> {
    let service = Service(Node::start_example("stuck_clients", &[server]));
    let (has_completed, _connection) = client(&service);
    let (status, log) = service.0.end();

    let is_expected = has_completed == is_complete
        && status.code() == Some(code)
        && log.contains(&format!("stored {JOBS} jobs"))
        && line.map_or(!log.contains("1 connection"), |line| log.contains(line));
    (!is_expected).then(|| format!("{server}, {name}: complete: {has_completed}, {status}\n{log}"))
}

fn get(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n")
}

fn upload(length: usize) -> String {
    format!("{HALF_A_HEADER}content-length: {length}\r\n\r\nx")
}

fn socket(kind: &str) -> String {
    format!("GET /socket/{kind} HTTP/1.1\r\nhost: a\r\n{UPGRADE}\r\n")
}

fn is_complete(mut stream: TcpStream) -> bool {
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    response.ends_with(b"done")
}

fn complete_header_late(service: &Service) -> Client {
    let _blocker = service.send(&get("/block"));
    let mut stream = service.stop_during(HALF_A_HEADER);
    sleep(Duration::from_secs(1));
    let _ = stream.write_all(b"\r\n");
    (is_complete(stream), None)
}

fn pause_upload(service: &Service) -> Client {
    let mut stream = service.stop_during(&upload(2));
    sleep(PAUSE);
    let _ = stream.write_all(b"x");
    (is_complete(stream), None)
}

/// Reads 50 kB a second, which frees too little of the server's send buffer to wake it.
fn read_slowly(service: &Service) -> Client {
    let mut stream = service.stop_during(&get("/megabytes/32"));
    for _ in 0..170 {
        let _ = stream.read_exact(&mut [0; 5_000]);
        sleep(Duration::from_millis(100));
    }
    (false, Some(stream))
}

/// How an HTTP/2 client reads its response.
#[derive(Clone, Copy)]
enum Http2 {
    Stalls,
    Pauses,
    Crawls,
}

struct Service(Node);

impl Service {
    fn address(&self) -> SocketAddr {
        let address = self.0.address.strip_prefix("http://").unwrap();
        address.parse().unwrap()
    }

    fn send(&self, text: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address()).unwrap();
        stream.set_read_timeout(Some(WAIT_LIMIT)).unwrap();
        stream.write_all(text.as_bytes()).unwrap();
        stream
    }

    /// Submits the jobs, and waits until the server has stopped accepting connections. Its only
    /// worker thread has read all earlier requests by then.
    fn stop(&self) {
        for _ in 0..JOBS {
            let job = self.send("POST /jobs HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n");
            assert!(is_complete(job));
        }
        self.0.signal("TERM");
        until_closed(self.address());
    }

    fn stop_during(&self, text: &str) -> TcpStream {
        let stream = self.send(text);
        self.stop();
        stream
    }

    fn stall(&self, text: &str) -> Client {
        (false, Some(self.stop_during(text)))
    }

    fn trickle(&self, text: &str) -> Client {
        let mut stream = self.stop_during(text);
        while stream.write_all(b"x").is_ok() {
            sleep(Duration::from_millis(200));
        }
        (false, None)
    }

    fn read_after(&self, pause: Duration, text: &str) -> Client {
        let stream = self.stop_during(text);
        sleep(pause);
        (is_complete(stream), None)
    }

    /// Requests `path`. The client's connection keeps running, and pings the server.
    fn http2(&self, path: &str, reading: Http2) -> Client {
        let is_complete = block_on(async {
            let stream = tokio::net::TcpStream::connect(self.address()).await;
            let (mut client, mut connection) =
                h2::client::handshake(stream.unwrap()).await.unwrap();
            let mut pings = connection.ping_pong().unwrap();
            let connection = tokio::spawn(connection);
            let request = Request::get(format!("http://a{path}")).body(()).unwrap();
            let (response, _) = client.send_request(request, true).unwrap();
            // The second ping follows the request.
            for _ in 0..2 {
                pings.ping(h2::Ping::opaque()).await.unwrap();
            }
            tokio::spawn(async move {
                while pings.ping(h2::Ping::opaque()).await.is_ok() {
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
            });
            self.stop();

            let mut body = response.await.ok()?.into_body();
            match reading {
                Http2::Stalls => _ = connection.await,
                Http2::Pauses => tokio::time::sleep(PAUSE).await,
                Http2::Crawls => {}
            }
            let mut last = Bytes::new();
            while let Some(data) = body.data().await {
                last = data.ok()?;
                let _ = body.flow_control().release_capacity(last.len());
                if matches!(reading, Http2::Crawls) {
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
            }
            Some(last.ends_with(b"done"))
        });
        (is_complete == Some(true), None)
    }
}
