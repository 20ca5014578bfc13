//! Stops a process while one client is stuck or busy: with our `serve` for axum and for tonic, and
//! with plain axum.
//!
//! If plain axum finishes a response in the same time, so do we. If a request in flight is cut off,
//! the exit code is not 0. No client costs the jobs, which the process stores only once its router
//! is gone.
#![allow(clippy::disallowed_methods, reason = "each client has a thread")]

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use axum::http::Request;
use health_testkit::harness::{WAIT_LIMIT, block_on, until_closed};

use self::Outcome::{Closed, Cut, Finished};
use crate::process::{Node, exchange_with, read_until};
use crate::streams::UPGRADE;

const JOBS: usize = 20;
const HALF_A_HEADER: &str = "POST /upload HTTP/1.1\r\nhost: a\r\n";
const HTTP2_PREFACE: &str = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// Opens both windows to 1 GiB, and requests `/megabytes/32`.
const HTTP2_DOWNLOAD: &str = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\
    \0\0\x06\x04\0\0\0\0\0\0\x04\x40\0\0\0\
    \0\0\x04\x08\0\0\0\0\0\x40\0\0\0\
    \0\0\x1d\x01\x05\0\0\0\x01\x02\x03GET\x06\x04http\x04\x0d/megabytes/32\x01\x01a";
/// Opens both windows to 5 MiB, and requests `/megabytes/2`.
const HTTP2_SMALL_DOWNLOAD: &str = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\
    \0\0\x06\x04\0\0\0\0\0\0\x04\0\x50\0\0\
    \0\0\x04\x08\0\0\0\0\0\0\x50\0\0\
    \0\0\x1c\x01\x05\0\0\0\x01\x02\x03GET\x06\x04http\x04\x0c/megabytes/2\x01\x01a";
const HTTP2_WINDOW_UPDATE: &[u8] = b"\0\0\x04\x08\0\0\0\0\0\0\x10\0\0";
const HTTP2_PING: &[u8] = b"\0\0\x08\x06\0\0\0\0\0awake...";
const PAUSE: Duration = Duration::from_secs(8);

/// Whether the client's response is complete, and the connection that it keeps until the process
/// has ended.
type Client = (bool, Option<TcpStream>);
type Row = (&'static str, fn(&Service) -> Client, Outcome);

/// What becomes of a client.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    /// Its response is complete, and the exit code is 0.
    Finished,
    /// Its request is cut off, and the exit code is 124.
    Cut,
    /// It has no request in flight. Its connection is closed, and the exit code is 0.
    Closed,
}

#[rustfmt::skip]
const REQUESTS: &[Row] = &[
    ("no byte", |s| s.stall(""), Closed),
    ("half a header", |s| s.stall(HALF_A_HEADER), Closed),
    ("half of a second header", |s| s.stall(&(get("/sleep/0") + HALF_A_HEADER)), Closed),
    ("half a header that is completed while the runtime is blocked", complete_header_late, Finished),
    ("a header that trickles in", |s| s.trickle("GET / HTTP/1.1\r\nx: "), Closed),
    ("a stalled upload", |s| s.stall(&upload("/upload", 1_000)), Cut),
    ("the same with a timeout on bodies", |s| s.read_after(Duration::ZERO, &upload("/upload/limited", 1_000)), Finished),
    ("an upload that pauses", pause_upload, Finished),
    ("an upload that still moves", |s| s.trickle(&upload("/upload", 1_000)), Cut),
    ("a handler that has cancelled a read", |s| s.stall(&upload("/upload/cancelled", 1_000)), Cut),
    ("an unread response", |s| s.stall(&get("/megabytes/32")), Cut),
    ("a download that pauses", |s| s.read_after(PAUSE, &get("/megabytes/32")), Finished),
    ("curl with a limited rate", |s| curl(s, "/megabytes/32", &["--limit-rate", "100k"]), Cut),
    ("a handler that ends in time", |s| s.read_after(Duration::ZERO, &get("/sleep/8")), Finished),
    ("a handler that still works", |s| s.stall(&get("/sleep/99")), Cut),
    ("the same with a pipelined request", |s| s.stall(&get("/sleep/99").repeat(2)), Cut),
    ("HTTP/2: a sleeping client", |s| s.stall(HTTP2_PREFACE), Closed),
    ("HTTP/2: an unread response, with pings", |s| s.http2("/megabytes/1", Http2::Stalls), Cut),
    ("HTTP/2: an unread response that fills the socket", |s| s.stall(HTTP2_DOWNLOAD), Cut),
    ("HTTP/2: a download that pauses", |s| s.http2("/megabytes/1", Http2::Pauses), Finished),
    ("HTTP/2: a download that still moves", |s| s.http2("/megabytes/32", Http2::Crawls), Cut),
    ("HTTP/2: a slow download from the kernel", read_from_kernel, Finished),
    ("HTTP/2: a handler that still works", |s| s.http2("/sleep/99", Http2::Stalls), Cut),
    ("HTTP/2: an upload that outlives its response", |s| s.http2("/upload/early", Http2::Uploads), Cut),
    ("HTTP/2: a bidirectional call that still works", |s| s.http2("/upload/bidirectional", Http2::Uploads), Cut),
];

#[rustfmt::skip]
const SOCKETS: &[Row] = &[
    ("it holds `Stop`, and finishes", |s| s.read_after(Duration::ZERO, &socket("held/finishing")), Finished),
    ("it holds `Stop`, and waits for its client", |s| s.stall(&socket("held/reading")), Cut),
    ("it holds `Stop`, and still works", |s| s.stall(&socket("held/working")), Cut),
    ("it ignores the shutdown", |s| s.stall(&socket("reading")), Closed),
    ("it ignores the shutdown, and only pushes", |s| s.stall(&socket("pushing")), Closed),
    ("a step waits for it", |s| s.read_after(Duration::ZERO, &socket("tracked")), Finished),
];

#[test]
fn we_finish_what_plain_axum_finishes_and_a_cut_request_never_exits_with_0() {
    let axum = REQUESTS.iter().chain(SOCKETS).map(|row| ("axum", row));
    let tonic = REQUESTS.iter().map(|row| ("tonic", row));
    let plain = REQUESTS.iter().map(|row| ("plain", row));

    let mismatches: Vec<_> = thread::scope(|scope| {
        let rows = axum.chain(tonic).chain(plain);
        let runs = rows.map(|(server, row)| scope.spawn(move || find_mismatch(server, row)));
        let runs: Vec<_> = runs.collect();
        let results = runs.into_iter().map(|run| run.join().unwrap());
        results.flatten().collect()
    });
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

fn find_mismatch(server: &str, &(name, client, outcome): &Row) -> Option<String> {
    let service = Service::start(server);
    let (has_completed, _connection) = client(&service);
    let (status, log) = service.0.end();

    let code = if outcome == Cut { 124 } else { 0 };
    let has_stopped_well = status.code() == Some(code)
        && log.contains("cut off the requests in flight") == (outcome == Cut)
        && log.contains(&format!("stored {JOBS} jobs"))
        && log.contains("flushed");
    let is_expected =
        has_completed == (outcome == Finished) && (server == "plain" || has_stopped_well);
    (!is_expected).then(|| format!("{server}, {name}: complete: {has_completed}, {status}\n{log}"))
}

#[test]
fn only_the_exit_waits_for_an_http2_client_that_has_fallen_asleep() {
    for server in ["axum", "tonic"] {
        let mut service = Service::start(server);
        let mut client = service.send(HTTP2_SMALL_DOWNLOAD);
        read_until(&mut client, b"done");

        service.stop();
        let output = service.0.wait_for_output("flushed");
        assert!(output.contains(&format!("stored {JOBS} jobs")), "{output}");

        // The connection is still open, so the client wakes up before its time has ended.
        client.write_all(HTTP2_PING).unwrap();
        read_until(&mut client, b"awake...");
        drop(client);
        assert_eq!(service.0.end().0.code(), Some(0), "{server}");
    }
}

/// Plain axum closes the connection once the kernel has the last byte, and so loses the end.
#[test]
fn an_http2_download_finishes_if_its_client_confirms_the_shutdown_in_the_middle_of_it() {
    let downloads = ["axum", "tonic"].map(|server| {
        thread::spawn(move || {
            let service = Service::start(server);
            let flags = ["--http2-prior-knowledge", "--limit-rate", "2M"];
            let (is_complete, _) = curl(&service, "/megabytes/16", &flags);
            (is_complete, service.0.end().0.code())
        })
    });
    let results = downloads.map(|download| download.join().unwrap());
    assert_eq!(results, [(true, Some(0)); 2]);
}

#[test]
fn the_handler_of_an_aborted_upload_finds_the_same_error_as_in_plain_axum() {
    let [ours, plain] = ["axum", "plain"].map(|server| {
        let service = Service::start(server);
        let mut client = service.send(&upload("/upload/inspected", 1_000));
        client.shutdown(Shutdown::Write).unwrap();
        let response = io::read_to_string(&mut client).unwrap();
        response.split_once("\r\n\r\n").unwrap().1.to_owned()
    });
    assert!(plain.starts_with("errors above"), "{plain}");
    assert_eq!(ours, plain);
}

#[test]
fn details_that_are_nested_behind_a_login_are_served_only_there() {
    let service = Service::start("admin");
    let public = service.0.wait_for("/health", 200);
    assert_eq!(public, r#"{"status":"healthy"}"#);
    assert_eq!(service.0.get("/admin/health").0, 401);

    let (code, details) = exchange_with(service.send(""), "/admin/health", "cookie: a\r\n");
    assert_eq!(code, 200);
    assert!(details.contains("batch"), "{details}");
}

fn get(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n")
}

fn upload(path: &str, length: usize) -> String {
    format!("POST {path} HTTP/1.1\r\nhost: a\r\ncontent-length: {length}\r\n\r\nx")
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
    let mut stream = service.stop_during(&upload("/upload", 2));
    sleep(PAUSE);
    let _ = stream.write_all(b"x");
    (is_complete(stream), None)
}

/// With a limited rate, curl reads in bursts, with long pauses between them.
fn curl(service: &Service, path: &str, flags: &[&str]) -> Client {
    let url = format!("{}{path}", service.0.address);
    let mut curl = Command::new("curl");
    curl.args(["-s", "--max-time", "25", &url]).args(flags);
    let mut curl = curl.stdout(Stdio::piped()).spawn().unwrap();
    curl.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();

    service.stop();
    (curl.wait_with_output().unwrap().status.success(), None)
}

/// Reads 2 MiB at 100 kB a second, and stops the service halfway. The kernel has long had the whole
/// response by then. If the server has closed its socket, the client's next frame loses the rest.
fn read_from_kernel(service: &Service) -> Client {
    let mut stream = service.send(HTTP2_SMALL_DOWNLOAD);
    let began = Instant::now();
    let mut response = Vec::new();
    for tenth in 1..=209 {
        let _ = (&stream).take(10_000).read_to_end(&mut response);
        match tenth {
            100 => service.stop(),
            178 => _ = stream.write_all(HTTP2_WINDOW_UPDATE),
            _ => {}
        }
        sleep((tenth * Duration::from_millis(100)).saturating_sub(began.elapsed()));
    }

    let _ = stream.read_to_end(&mut response);
    (response.windows(4).any(|word| word == b"done"), None)
}

/// What an HTTP/2 client does after its header.
#[derive(Clone, Copy, PartialEq)]
enum Http2 {
    Stalls,
    Pauses,
    Crawls,
    /// It never ends the body of its `POST`.
    Uploads,
}

struct Service(Node);

impl Service {
    fn start(server: &str) -> Self {
        Self(Node::start_example("stuck_clients", &[server]))
    }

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
            let is_upload = reading == Http2::Uploads;
            let method = if is_upload { "POST" } else { "GET" };
            let request = Request::builder().method(method);
            let request = request.uri(format!("http://a{path}")).body(()).unwrap();
            let (response, _upload) = client.send_request(request, !is_upload).unwrap();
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
                Http2::Stalls | Http2::Uploads => _ = connection.await,
                Http2::Pauses => tokio::time::sleep(PAUSE).await,
                Http2::Crawls => {}
            }
            let mut last = Bytes::new();
            while let Some(data) = body.data().await {
                last = data.ok()?;
                let _ = body.flow_control().release_capacity(last.len());
                if reading == Http2::Crawls {
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
            }
            Some(last.ends_with(b"done"))
        });
        (is_complete == Some(true), None)
    }
}
