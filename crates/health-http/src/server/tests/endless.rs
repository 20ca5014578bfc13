//! Clients that send without end: the server reads a bounded number of bytes, even without
//! timeouts.

use std::io::Write;

use health_testkit::harness::until;

use super::client::Client;
use super::harness::{SHORT, no_timeouts, start};
use crate::server::Limits;

/// More than all buffers between two sockets hold. Only a server that keeps reading takes it all.
const ENDLESS: usize = 256 << 20;

/// Sends `piece` repeatedly until the server closes the connection. Returns the number of bytes
/// sent.
fn flood(client: &mut Client, piece: &str) -> usize {
    let block = piece.repeat(4096);
    let mut sent = 0;
    while sent < ENDLESS && client.socket.write_all(block.as_bytes()).is_ok() {
        sent += block.len();
    }
    sent
}

#[test]
fn an_endless_head_is_closed_at_the_size_limit() {
    let server = start(no_timeouts());
    for piece in ["x", "a: b\r\n", "\r\n x"] {
        let mut client = server.client();
        client.send("GET / HTTP/1.1\r\nhost: a\r\ny: z");
        let sent = flood(&mut client, piece);
        assert!(sent < ENDLESS, "{piece:?}: the server read everything");
        server.assert_serves();
    }
    let mut client = server.client();
    client.send("GET /");
    let sent = flood(&mut client, "long/");
    assert!(sent < ENDLESS, "the server read an endless target");
    server.assert_serves();
    server.close();
}

#[test]
fn an_endless_body_is_not_read() {
    let server = start(no_timeouts());
    for (head, piece) in [
        ("content-length: 18446744073709551615", "x"),
        ("transfer-encoding: chunked", "1\r\nx\r\n"),
        ("transfer-encoding: chunked", "0"),
        (
            "transfer-encoding: chunked\r\nexpect: 100-continue",
            "1;a=b\r\nx\r\n",
        ),
    ] {
        let mut client = server.client();
        client.send(&format!("GET / HTTP/1.1\r\nhost: a\r\n{head}\r\n\r\n"));
        let sent = flood(&mut client, piece);
        assert!(sent < ENDLESS, "{head}: the server read everything");
        server.assert_serves();
    }
    server.close();
}

#[test]
fn no_further_requests_are_read_while_responses_are_not() {
    let server = start(Limits {
        write_timeout: SHORT,
        ..no_timeouts()
    });
    let mut client = server.client();
    let sent = flood(&mut client, "GET / HTTP/1.1\r\nhost: a\r\n\r\n");
    assert!(sent < ENDLESS, "the server read all requests");
    until("the end of the connection", || {
        server.handle.shared.counts().timed_out_write == 1
    });
    server.assert_serves();
    server.close();
}
