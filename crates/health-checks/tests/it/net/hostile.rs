//! HTTP servers that are hostile or broken.

use std::io::Write as _;
use std::net::TcpStream;
use std::sync::{Arc, Mutex};

use health_checks::http::HttpCheck;

use super::{assert_healthy, assert_times_out, assert_unhealthy, detail, raw, run_once};
use crate::harness::until_async;

const HEAD: &[u8] = b"HTTP/1.1 200 OK\r\n\r\n";

fn http(port: u16) -> HttpCheck {
    HttpCheck::new(&format!("http://127.0.0.1:{port}/"))
}

/// Writes `part` repeatedly until the client closes the connection.
pub(super) fn flood(mut stream: TcpStream, part: &[u8]) {
    while stream.write_all(part).is_ok() {}
}

#[tokio::test]
async fn a_silent_server_is_a_timeout() {
    assert_times_out(
        http(raw::serve(|stream| raw::hang(&stream))),
        "no response in time",
    )
    .await;
    let begun = raw::serve_http(|mut stream, _| {
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nx: ");
        raw::hang(&stream);
    });
    assert_times_out(http(begun), "no response in time").await;

    for body in ["", "a"] {
        let slow = raw::serve_http(move |mut stream, _| {
            let _ = write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\n{body}");
            raw::hang(&stream);
        });
        assert_times_out(http(slow), "the response body timed out").await;
        // Without a body to check, the check does not wait for its end.
        assert_healthy(&run_once(http(slow).max_body_bytes(0)).await);
    }
}

#[tokio::test]
async fn endless_interim_responses_and_chunks_are_not_read_to_their_end() {
    let (closed, is_closed) = tokio::sync::watch::channel(false);
    let interim = raw::serve_http(move |mut stream, _| {
        while stream.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").is_ok() {
            // hyper yields only after 128 reads. Unoptimized, it needs a minute for as many full
            // buffers.
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        closed.send_replace(true);
    });
    assert_times_out(http(interim), "no response in time").await;
    until_async("the connection to be closed", || *is_closed.borrow()).await;
    let chunks = raw::serve_http(|mut stream, _| {
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n");
        flood(stream, b"1\r\nx\r\n");
    });
    let state = run_once(http(chunks).max_body_bytes(1000)).await;
    assert_healthy(&state);
    assert_eq!(detail(&state, "body_bytes"), 1000);
}

#[tokio::test]
async fn a_flood_of_interim_responses_does_not_delay_the_timeout() {
    let sent = Arc::new(Mutex::new(0));
    // The flood lasts as long as the test, because hyper reads on until it yields.
    let counter = Arc::downgrade(&sent);
    let port = raw::serve_http(move |mut stream, _| {
        let _ = socket2::SockRef::from(&stream).set_linger(Some(std::time::Duration::ZERO));
        let interim = "HTTP/1.1 100 Continue\r\n\r\n".repeat(1000);
        while stream.write_all(interim.as_bytes()).is_ok()
            && let Some(sent) = counter.upgrade()
        {
            *sent.lock().unwrap() += interim.len();
        }
    });

    assert_times_out(http(port), "no response in time").await;
    let sent = *sent.lock().unwrap();
    assert!(sent < 40 << 20, "hyper yields after about 50 MB: {sent}");
}

#[tokio::test]
async fn an_endless_body_is_read_up_to_the_limit() {
    let port = raw::serve_http(|mut stream, _| {
        let _ = stream.write_all(HEAD);
        flood(stream, &[b'x'; 1 << 14]);
    });
    let state = run_once(http(port)).await;
    assert_healthy(&state);
    assert_eq!(detail(&state, "body_bytes"), 65_536);
    assert_eq!(detail(&state, "body_truncated"), true);
    let state = run_once(http(port).body_contains("y").max_body_bytes(1000)).await;
    assert_unhealthy(
        &state,
        "in the first 1000 bytes of its body, the rest is not read; `max_body_bytes` sets that limit",
    );
    assert_healthy(&run_once(http(port).body_contains("xxx")).await);
}

#[tokio::test]
async fn a_body_of_two_gigabytes_is_read_up_to_the_limit() {
    let port = raw::serve_http(|mut stream, _| {
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2147483648\r\n\r\n");
        flood(stream, &[b'x'; 1 << 14]);
    });
    let state = run_once(http(port)).await;
    assert_healthy(&state);
    assert_eq!(detail(&state, "body_bytes"), 65_536);
}

#[tokio::test]
async fn an_invalid_response_is_unhealthy() {
    let headers = "x: y\r\n".repeat(2000);
    let long = "x".repeat(1 << 20);
    for (text, words) in [
        (String::new(), "connection closed before message completed"),
        (
            "HTTP/1.1 200 OK\r\ncontent".into(),
            "connection closed before message completed",
        ),
        (
            "HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nabc".into(),
            "end of file before message length reached",
        ),
        (
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc\r\n".into(),
            "unexpected EOF during chunk size line",
        ),
        ("SSH-2.0-OpenSSH_9.2\r\n".into(), "invalid HTTP version"),
        ("\0\u{1}\u{2}\r\n\r\n".into(), "invalid HTTP version"),
        (
            "HTTP/1.1 99999 x\r\n\r\n".into(),
            "invalid HTTP status-code",
        ),
        (
            "HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nab".into(),
            "invalid content-length",
        ),
        (
            format!("HTTP/1.1 200 OK\r\n{headers}\r\n"),
            "message head is too large",
        ),
        (
            format!("HTTP/1.1 200 OK\r\nx: {long}\r\n\r\n"),
            "message head is too large",
        ),
    ] {
        let state = run_once(http(raw::serve_text(text))).await;
        assert_unhealthy(&state, words);
    }
}

#[tokio::test]
async fn a_redirect_loop_ends() {
    let port = raw::serve_text("HTTP/1.1 302 x\r\nlocation: /\r\ncontent-length: 0\r\n\r\n");
    let state = run_once(http(port).max_redirects(20)).await;
    assert_unhealthy(&state, "redirected more than 20 times");
}

#[tokio::test]
async fn secrets_are_not_sent_to_another_origin() {
    let heads = Arc::new(Mutex::new(String::new()));
    let received = Arc::clone(&heads);
    let other = raw::serve_http(move |mut stream, head| {
        *heads.lock().unwrap() += &head;
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
    });
    let redirect = raw::serve_text(format!(
        "HTTP/1.1 307 x\r\nlocation: http://127.0.0.1:{other}/there\r\ncontent-length: 0\r\n\r\n"
    ));
    let check = HttpCheck::new(&format!(
        "http://user:hunter2@127.0.0.1:{redirect}/?q=hunter2"
    ));
    let check = check.header("x-api-key", "hunter2").body("hunter2");
    let state = run_once(check.method("POST").max_redirects(1)).await;
    assert_healthy(&state);
    assert_eq!(detail(&state, "redirects"), 1);
    let received = received.lock().unwrap();
    assert!(
        received.starts_with("POST /there HTTP/1.1\r\n"),
        "{received}"
    );
    assert!(
        !received.contains("hunter2") && !received.contains("Authorization"),
        "{received}"
    );
}
