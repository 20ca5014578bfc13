//! A node that ends under load answers all accepted and queued requests.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::process::{Node, until};

/// More than the limit of open connections.
const QUEUED: usize = 600;
const CLIENTS: usize = 4;
/// Ends a test that hangs.
const READ_TIMEOUT: Duration = Duration::from_mins(1);

/// While the node is suspended, its queue fills and SIGTERM arrives.
#[test]
fn connections_queued_at_sigterm_are_answered() {
    for flags in [&[][..], &["--own-thread"]] {
        let node = Node::start(&[&["--checks", "50"], flags].concat());
        node.wait_for("/ready", 200);
        let mut idle: Vec<_> = (0..50).map(|_| connect(&node).unwrap()).collect();
        for client in &mut idle {
            send(client, "/ready").unwrap();
            assert_eq!(answer(client).unwrap().status, 200);
        }
        node.signal("STOP");
        let mut queued: Vec<_> = (0..QUEUED).map(|_| connect(&node).unwrap()).collect();
        // The idle connections, which were not announced to close, send another request.
        for client in queued.iter_mut().chain(&mut idle) {
            send(client, "/live").unwrap();
        }
        node.signal("TERM");
        node.signal("CONT");
        for client in queued.iter_mut().chain(&mut idle) {
            let answer = answer(client).unwrap();
            assert_eq!(answer.status, 200, "alive while it drains");
        }
        assert_eq!(node.end().0.code(), Some(0));
    }
}

/// Clients send requests as fast as possible, half of them on a new connection each time.
#[test]
fn sigterm_under_load_loses_no_request() {
    for flags in [&[][..], &["--own-thread"]] {
        let node = Node::start(&[&["--checks", "50"], flags].concat());
        node.wait_for("/ready", 200);
        let answered: [AtomicU64; CLIENTS] = Default::default();
        let stopping = AtomicBool::new(false);
        std::thread::scope(|scope| {
            for (client, answered) in answered.iter().enumerate() {
                let (node, stopping) = (&node, &stopping);
                scope.spawn(move || {
                    if client % 2 == 0 {
                        on_one_connection(node, answered);
                    } else {
                        on_new_connections(node, answered, stopping);
                    }
                });
            }
            // Each client must have begun before the node ends.
            let all = |answered: &AtomicU64| answered.load(Ordering::Relaxed) > 100;
            until("some answers", || answered.iter().all(all));
            stopping.store(true, Ordering::SeqCst);
            node.signal("TERM");
        });
        assert_eq!(node.end().0.code(), Some(0));
    }
}

/// Sends requests until a response announces that the connection closes.
fn on_one_connection(node: &Node, answered: &AtomicU64) {
    let mut client = connect(node).unwrap();
    loop {
        send(&mut client, "/live").unwrap();
        let answer = answer(&mut client).unwrap();
        assert_eq!(answer.status, 200);
        answered.fetch_add(1, Ordering::Relaxed);
        if answer.closes {
            return;
        }
    }
}

/// Sends requests until the port is closed. A connection that began before SIGTERM is answered. The
/// system resets one that is accepted between the last `accept` of the server and the close of the
/// listener.
fn on_new_connections(node: &Node, answered: &AtomicU64, stopping: &AtomicBool) {
    loop {
        let connection = connect(node);
        // Read after connecting, because SIGTERM may arrive between these two steps.
        let late = stopping.load(Ordering::SeqCst);
        let mut client = match connection {
            Ok(client) => client,
            Err(error) => {
                let refused = error.kind() == ErrorKind::ConnectionRefused;
                assert!(refused || late, "{error}");
                return;
            }
        };
        match send(&mut client, "/live").and_then(|()| answer(&mut client)) {
            Ok(answer) => assert_eq!(answer.status, 200),
            Err(error) => {
                assert!(late, "{error}");
                return;
            }
        }
        answered.fetch_add(1, Ordering::Relaxed);
    }
}

fn connect(node: &Node) -> std::io::Result<TcpStream> {
    let stream = TcpStream::connect(node.address.strip_prefix("http://").unwrap())?;
    stream.set_read_timeout(Some(READ_TIMEOUT))?;
    Ok(stream)
}

fn send(stream: &mut TcpStream, path: &str) -> std::io::Result<()> {
    stream.write_all(format!("GET {path} HTTP/1.1\r\nhost: node\r\n\r\n").as_bytes())
}

struct Answer {
    status: u16,
    closes: bool,
}

/// Reads one complete response.
fn answer(stream: &mut TcpStream) -> std::io::Result<Answer> {
    let mut got = Vec::new();
    let mut chunk = [0; 4096];
    loop {
        let text = String::from_utf8_lossy(&got);
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let length = head
                .lines()
                .find_map(|line| line.strip_prefix("content-length: "));
            if body.len() == length.unwrap().parse::<usize>().unwrap() {
                return Ok(Answer {
                    status: head.split(' ').nth(1).unwrap().parse().unwrap(),
                    closes: head.contains("\r\nconnection: close"),
                });
            }
        }
        match stream.read(&mut chunk)? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            read => got.extend_from_slice(chunk.get(..read).unwrap()),
        }
    }
}
