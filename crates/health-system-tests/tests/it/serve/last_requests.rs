//! Stops a process whose last requests are late, outlast their time, or leave a connection behind.
#![allow(clippy::disallowed_methods, reason = "each case has a thread")]

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use health_testkit::harness::{WAIT_LIMIT, block_on};

use crate::process::{Node, read_until};
use crate::streams::UPGRADE;

const LAST_CHUNK: &[u8] = b"0\r\n\r\n";

struct Service(Node);

impl Service {
    fn start(arguments: &[&str]) -> Self {
        Self(Node::start_example("last_requests", arguments))
    }

    fn address(&self) -> &str {
        self.0.address.strip_prefix("http://").unwrap()
    }

    fn send(&self, line: &str, headers: &str) -> TcpStream {
        let stream = TcpStream::connect(self.address()).unwrap();
        stream.set_read_timeout(Some(WAIT_LIMIT)).unwrap();
        send_on(stream, line, headers)
    }

    /// Requests the route with this name, and waits until its work has begun.
    fn begin(&mut self, name: &str) -> TcpStream {
        let stream = self.send(&format!("GET /{name}"), "");
        self.0.wait_for_output(&format!("began {name}"));
        stream
    }

    /// Sends a request, and waits for the header of its response.
    fn open(&self, line: &str, headers: &str) -> TcpStream {
        let mut stream = self.send(line, headers);
        read_until(&mut stream, b"\r\n\r\n");
        stream
    }

    #[track_caller]
    fn stop(self, code: i32) -> String {
        self.0.signal("TERM");
        self.exit(code)
    }

    /// Waits for the exit with `code`, and returns the log.
    #[track_caller]
    fn exit(self, code: i32) -> String {
        let (status, log) = self.0.end();
        assert_eq!(status.code(), Some(code), "{log}");
        assert!(log.contains("flushed"), "{log}");
        log
    }
}

fn send_on(mut stream: TcpStream, line: &str, headers: &str) -> TcpStream {
    let request = format!("{line} HTTP/1.1\r\nhost: a\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    stream
}

fn rest_of(mut stream: TcpStream) -> Vec<u8> {
    let mut rest = Vec::new();
    let _ = stream.read_to_end(&mut rest);
    rest
}

#[test]
fn the_destructor_of_a_request_that_is_cut_off_reaches_the_worker() {
    let stop = |server| {
        let mut service = Service::start(&[server, "25"]);
        let names = ["handler", "stream", "task", "spawning"];
        let clients = names.map(|name| service.begin(name));

        let log = service.stop(124);
        for (name, client) in names.into_iter().zip(clients) {
            let stored = log.matches(&format!("stored {name}")).count();
            assert_eq!(stored, 1, "{server}, {name}: {log}");
            assert!(!rest_of(client).ends_with(LAST_CHUNK), "{server}, {name}");
        }
        assert!(!log.contains("keep running"), "{log}");
        assert!(
            log.contains("its requests (4 in flight) time_left="),
            "{log}"
        );
    };
    thread::scope(|scope| {
        scope.spawn(|| stop("axum"));
        scope.spawn(|| stop("tonic"));
        scope.spawn(stop_with_a_blocked_handler);
    });
}

fn stop_with_a_blocked_handler() {
    let mut service = Service::start(&["axum", "12"]);
    let _client = service.begin("blocked");

    let log = service.stop(124);
    let warning = "keep running although they were cut off";
    assert!(log.contains(warning), "{log}");
}

#[test]
fn the_requests_that_wait_in_the_kernel_at_a_stop_are_served() {
    for _ in 0..5 {
        let service = Service::start(&["axum", "25"]);
        let mut kept: Vec<_> = (0..50).map(|_| service.send("GET /", "")).collect();
        for stream in &mut kept {
            read_until(stream, b"done");
        }

        // The process finds the requests and the signal at the same time.
        service.0.signal("STOP");
        let kept = kept.into_iter().map(|stream| send_on(stream, "POST /", ""));
        let fresh = (0..50).map(|_| service.send("POST /", ""));
        let clients: Vec<_> = kept.chain(fresh).collect();
        service.0.signal("TERM");
        service.0.signal("CONT");

        let responses = clients.into_iter().map(rest_of);
        let lost = responses.filter(|response| !response.ends_with(b"done"));
        assert_eq!(lost.count(), 0);
        service.exit(0);
    }
}

#[test]
fn a_socket_whose_task_has_dropped_stop_gets_the_message_that_crosses_its_close_frame() {
    let service = Service::start(&["axum", "25"]);
    let mut socket = service.open("GET /socket", UPGRADE);

    service.0.signal("TERM");
    read_until(&mut socket, b"\x88\0");
    // The message is on its way for this long.
    thread::sleep(Duration::from_millis(200));
    let _ = socket.write_all(b"\x81\x87\0\0\0\0crossed");

    let log = service.exit(0);
    assert!(log.contains("stored crossed"), "{log}");
}

#[test]
fn a_worker_that_owns_the_sending_half_of_a_socket_says_goodbye() {
    let service = Service::start(&["axum", "25"]);
    let socket = service.open("GET /room", UPGRADE);

    service.stop(0);
    assert!(rest_of(socket).ends_with(b"goodbye"));
}

#[test]
fn an_idle_http2_client_leaves_main_the_time_for_its_destructors() {
    let service = Service::start(&["axum", "15", "destructor"]);
    let _idle = block_on(async {
        let stream = tokio::net::TcpStream::connect(service.address()).await;
        let (mut client, mut connection) = h2::client::handshake(stream.unwrap()).await.unwrap();
        let request = axum::http::Request::get("http://a/").body(()).unwrap();
        let (response, _) = client.send_request(request, true).unwrap();
        tokio::select! {
            response = response => assert_eq!(response.unwrap().status(), 200),
            end = &mut connection => panic!("{end:?}"),
        }
        (client, connection)
    });

    let log = service.stop(0);
    assert!(log.contains("waiting for HTTP/2 clients"), "{log}");
}

#[test]
fn tonic_does_not_wait_for_an_idle_http1_client() {
    let service = Service::start(&["tonic", "25"]);
    let _idle = service.open("GET /", "");

    let log = service.stop(0);
    assert!(!log.contains("waiting for"), "{log}");
}

#[test]
fn the_stop_of_a_request_that_only_offers_another_protocol_delays_nothing() {
    let service = Service::start(&["axum", "25"]);
    for protocol in ["h2c", "TLS/1.2"] {
        let offer = format!("connection: upgrade\r\nupgrade: {protocol}\r\n");
        service.open("GET /keep", &offer);
    }
    service.stop(0);
}

#[test]
fn the_exit_waits_for_the_blocking_call_of_an_abandoned_startup_task() {
    let mut service = Service::start(&["axum", "2", "startup"]);
    service.0.wait_for_output("warming up");
    service.stop(124);
}
