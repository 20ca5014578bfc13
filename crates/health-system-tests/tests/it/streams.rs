//! The `streams` example ends each kind of stream cleanly after a SIGTERM.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use health_testkit::harness::WAIT_LIMIT;

use crate::process::{Node, binary};

pub(crate) const UPGRADE: &str = "connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
                       sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n";

/// Sends a request, and waits until the response begins.
fn open(service: &Node, path: &str, headers: &str) -> TcpStream {
    let address = service.address.strip_prefix("http://").unwrap();
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(WAIT_LIMIT)).unwrap();
    write!(stream, "GET {path} HTTP/1.1\r\nhost: a\r\n{headers}\r\n").unwrap();
    stream.peek(&mut [0]).unwrap();
    stream
}

/// Opens the streams, sends SIGTERM, and asserts that each ends with `end`, and the process with
/// code 0.
fn assert_clean_end(paths: &[&str], headers: &str, end: &[u8]) {
    let service = Node::start_example("streams", &["127.0.0.1:0"]);
    service.wait_for("/readyz", 200);
    let streams = paths.iter().map(|path| open(&service, path, headers));
    let streams: Vec<_> = streams.collect();
    service.signal("TERM");
    for mut stream in streams {
        let mut received = Vec::new();
        stream.read_to_end(&mut received).unwrap();
        assert!(received.ends_with(end), "{}", received.escape_ascii());
    }
    assert_eq!(service.end().0.code(), Some(0));
}

#[test]
fn silent_and_endless_event_streams_end_with_their_last_chunk() {
    assert_clean_end(&["/news", "/ticks"], "", b"\n\n\r\n0\r\n\r\n");
}

#[test]
fn the_log_says_once_that_streams_were_ended() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", r#"exec "$0" 127.0.0.1:0 2> "$1""#]);
    command.arg(binary("streams")).arg(log.path());
    let service = Node::start_by(command.env_remove("RUST_LOG"));
    let _streams = [open(&service, "/news", ""), open(&service, "/news", "")];
    service.signal("INT");
    assert_eq!(service.end().0.code(), Some(0));
    let log = std::fs::read_to_string(log).unwrap();
    assert_eq!(log.matches("event streams").count(), 1, "{log}");
}

#[test]
fn a_websocket_ends_with_a_close_frame() {
    // A close frame of 15 bytes with the code 1012, "service restart".
    assert_clean_end(&["/echo"], UPGRADE, b"\x88\x0f\x03\xf4shutting down");
}
