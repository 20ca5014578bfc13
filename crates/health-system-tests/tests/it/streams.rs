//! The `streams` example ends each kind of stream in a shutdown.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

use axum::body::Bytes;
use axum::http::Request;
use h2::ext::Protocol;
use health_testkit::harness::WAIT_LIMIT;
use tokio::net::TcpListener;

use crate::process::{Node, binary, read_until};

pub(crate) const UPGRADE: &str = "connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
                       sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n";

#[allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::unused_async,
    reason = "written as a user would"
)]
mod guide {
    include!(concat!(env!("OUT_DIR"), "/socket_routes.rs"));
}

fn start_with_log(log: &Path) -> Node {
    let mut command = Command::new("sh");
    command.args(["-c", r#"exec "$0" 127.0.0.1:0 2> "$1""#]);
    command.arg(binary("streams")).arg(log);
    Node::start_by(command.env_remove("RUST_LOG"))
}

/// Sends a request, and waits until the response begins.
fn open(service: &Node, path: &str, headers: &str) -> TcpStream {
    let address = service.address.strip_prefix("http://").unwrap();
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(WAIT_LIMIT)).unwrap();
    write!(stream, "GET {path} HTTP/1.1\r\nhost: a\r\n{headers}\r\n").unwrap();
    stream.peek(&mut [0]).unwrap();
    stream
}

#[test]
fn curl_fails_if_an_event_stream_is_cut_off_and_succeeds_if_it_ends_itself() {
    const PARTIAL_FILE: i32 = 18;
    let service = Node::start_example("streams", &["127.0.0.1:0"]);
    service.wait_for("/readyz", 200);
    let clients = ["/news", "/ticks"].map(|path| {
        let mut curl = Command::new("curl");
        curl.args(["-sN", &format!("{}{path}", service.address)]);
        let mut curl = curl.stdout(Stdio::piped()).spawn().unwrap();
        curl.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        curl
    });

    service.signal("TERM");
    assert_eq!(service.end().0.code(), Some(0));
    let codes = clients.map(|curl| curl.wait_with_output().unwrap().status.code());
    assert_eq!(codes, [Some(PARTIAL_FILE), Some(0)]);
}

#[test]
fn the_log_says_once_that_streams_were_ended() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let service = start_with_log(log.path());
    let _streams = [open(&service, "/news", ""), open(&service, "/news", "")];
    service.signal("INT");
    assert_eq!(service.end().0.code(), Some(0));
    let log = std::fs::read_to_string(log).unwrap();
    assert_eq!(log.matches("event streams").count(), 1, "{log}");
}

#[test]
fn a_websocket_ends_with_a_close_frame_and_handles_a_message_that_crosses_it() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let service = start_with_log(log.path());
    service.wait_for("/readyz", 200);
    let mut socket = open(&service, "/echo", UPGRADE);

    service.signal("TERM");
    // A close frame of 15 bytes with the code 1012, "service restart".
    read_until(&mut socket, b"\x88\x0f\x03\xf4shutting down");
    // A text frame with a mask of zeros. The client never sends its close frame.
    socket.write_all(b"\x81\x87\0\0\0\0crossed").unwrap();

    assert_eq!(service.end().0.code(), Some(0));
    let log = std::fs::read_to_string(log).unwrap();
    assert!(log.contains("crossed"), "{log}");
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "the task ends with the test")]
async fn the_sockets_of_the_example_and_the_guide_open_in_http2() {
    let example = Node::start_example("streams", &["127.0.0.1:0"]);
    let address = example.address.strip_prefix("http://").unwrap();
    assert_eq!(reply_in_http2(address, "/echo").await, "\x02hi");

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(axum::serve(listener, guide::routes()).into_future());
    assert_eq!(reply_in_http2(&address, "/ws").await, "\x02ok");
}

/// Opens a WebSocket as a browser does in HTTP/2, and sends `hi`. Returns the length and the text of
/// the reply.
#[expect(clippy::disallowed_methods, reason = "the task ends with the test")]
async fn reply_in_http2(address: &str, path: &str) -> Bytes {
    let stream = tokio::net::TcpStream::connect(address).await.unwrap();
    let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let request = Request::connect(format!("http://a{path}"))
        .extension(Protocol::from_static("websocket"))
        .header("sec-websocket-version", "13");
    let request = request.body(()).unwrap();
    let (response, mut frames) = client.send_request(request, false).unwrap();
    let response = response.await.unwrap();
    assert_eq!(response.status(), 200);

    let frame = Bytes::from_static(b"\x81\x82\0\0\0\0hi");
    frames.send_data(frame, false).unwrap();
    let reply = response.into_body().data().await.unwrap().unwrap();
    reply.slice(1..)
}
