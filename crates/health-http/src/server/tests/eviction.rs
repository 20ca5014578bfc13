//! At the limit of connections, a new one takes the place of the one that has been inactive for
//! longest.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::Duration;

use health_testkit::harness::until;

use super::client::Client;
use super::harness::{TestServer, no_timeouts, start};
use crate::server::Limits;

/// A client whose connection is accepted, and that has sent nothing.
fn silent_client(server: &TestServer) -> Client {
    let accepted = server.handle.shared.counts().accepted;
    let client = server.client();
    until("the connection", || {
        server.handle.shared.counts().accepted > accepted
    });
    client
}

/// A client that was answered once.
fn idle_client(server: &TestServer) -> Client {
    let mut client = server.client();
    assert_eq!(client.get("/").status, 200);
    client
}

#[test]
fn the_connection_that_was_inactive_for_longest_is_evicted() {
    let server = start(Limits {
        connections: 3,
        ..no_timeouts()
    });
    let mut first = idle_client(&server);
    let mut silent = silent_client(&server);
    let mut last = idle_client(&server);
    assert_eq!(first.get("/").status, 200);

    let _fourth = idle_client(&server);
    silent.assert_closed();
    let _fifth = idle_client(&server);
    last.assert_closed();
    assert_eq!(first.get("/").status, 200, "it was active after the others");
    assert_eq!(server.handle.shared.counts().evicted, 2);
    server.close();
}

#[test]
fn further_bytes_of_a_head_do_not_count_as_activity() {
    let server = start(Limits {
        connections: 2,
        ..no_timeouts()
    });
    let mut slow = server.client();
    slow.send("GET / HTTP/1.1\r\n");
    let mut idle = idle_client(&server);
    slow.send("host: test\r\n");
    let _new = idle_client(&server);
    slow.assert_closed();
    assert_eq!(idle.get("/").status, 200);
    server.close();
}

#[test]
fn a_response_that_is_being_read_is_activity() {
    let server = start(Limits {
        connections: 2,
        ..no_timeouts()
    });
    let mut reader = server.client();
    reader.request("/big");
    let mut idle = idle_client(&server);
    // More than the sockets buffer. So the client has read after the idle client was answered.
    let mut part = vec![0; super::harness::BIG / 2];
    reader.socket.read_exact(&mut part).unwrap();
    let _new = idle_client(&server);
    idle.assert_closed();
    // Otherwise closing waits for the rest of the response.
    drop(reader);
    server.close();
}

/// A client that occupies a connection.
#[derive(Debug, Clone, Copy, PartialEq)]
enum BadClient {
    /// Sends one request, and reads the answer.
    Idle,
    /// Sends nothing.
    Silent,
    /// Sends a request byte by byte, which never ends.
    SlowHead,
    /// Sends a request, and reads little of a long answer.
    SlowReader,
}

impl BadClient {
    fn begin(self, socket: &mut TcpStream) -> std::io::Result<()> {
        match self {
            Self::Idle => {
                socket.write_all(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n")?;
                socket.read(&mut [0; 1024]).map(drop)?;
            }
            Self::Silent => {}
            Self::SlowHead => socket.write_all(b"GET / HTTP/1.1\r\nhost: a\r\nx: ")?,
            Self::SlowReader => socket.write_all(b"GET /big HTTP/1.1\r\nhost: a\r\n\r\n")?,
        }
        socket.set_nonblocking(true)
    }

    fn proceed(self, socket: &mut TcpStream) {
        // The connection may have been evicted.
        let _ = match self {
            Self::Idle | Self::Silent => Ok(0),
            Self::SlowHead => socket.write(b"y"),
            Self::SlowReader => socket.read(&mut [0; 16]),
        };
    }
}

/// The limit of a server that is flooded.
const MAX_CONNECTIONS: usize = 512;

/// 500 new clients a second keep more connections than the server allows. Probers send their
/// request 2, 20 and 200 ms after they connect, and each is answered at the first try.
fn assert_probers_are_answered_among(kinds: &[BadClient]) {
    let server = start(Limits {
        connections: MAX_CONNECTIONS,
        ..no_timeouts()
    });
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut held = VecDeque::new();
            for kind in kinds.iter().cycle() {
                if stop.load(Ordering::Relaxed) {
                    break;
                }
                let mut socket = TcpStream::connect(server.address).unwrap();
                if kind.begin(&mut socket).is_ok() {
                    held.push_back((*kind, socket));
                }
                if held.len() > 1000 {
                    held.pop_front();
                    sleep(Duration::from_millis(2));
                }
                // Each client proceeds a few times a second.
                for _ in 0..held.len() / 50 {
                    held.rotate_left(1);
                    if let Some((kind, socket)) = held.back_mut() {
                        kind.proceed(socket);
                    }
                }
            }
        });
        until("evictions", || server.handle.shared.counts().evicted > 100);
        let probers = [(2, 50), (20, 20), (200, 3)].map(|(delay, count)| {
            let server = &server;
            let probe = move || loop {
                let accepted = server.handle.shared.counts().accepted;
                let mut prober = server.client();
                sleep(Duration::from_millis(delay));
                if prober.try_get("/").is_some() {
                    return true;
                }
                // On a busy machine so many others may connect first that the prober is evicted.
                if server.handle.shared.counts().accepted - accepted < MAX_CONNECTIONS as u64 {
                    return false;
                }
            };
            let answered = scope.spawn(move || (0..count).filter(|_| probe()).count());
            (delay, count, answered)
        });
        let answered = probers.map(|(delay, count, answered)| (delay, count, answered.join()));
        stop.store(true, Ordering::Relaxed);
        for (delay, count, answered) in answered {
            assert_eq!(answered.unwrap(), count, "{delay} ms after connecting");
        }
    });
    assert!(server.handle.shared.open_connections() <= MAX_CONNECTIONS);
    server.close();
}

#[test]
fn probers_are_answered_among_idle_clients() {
    assert_probers_are_answered_among(&[BadClient::Idle]);
}

#[test]
fn probers_are_answered_among_silent_clients() {
    assert_probers_are_answered_among(&[BadClient::Silent]);
}

#[test]
fn probers_are_answered_among_slow_heads() {
    assert_probers_are_answered_among(&[BadClient::SlowHead]);
}

#[test]
fn probers_are_answered_among_slow_readers() {
    assert_probers_are_answered_among(&[BadClient::SlowReader]);
}

#[test]
fn probers_are_answered_among_bad_clients_of_all_kinds() {
    assert_probers_are_answered_among(&[
        BadClient::Idle,
        BadClient::Silent,
        BadClient::SlowHead,
        BadClient::SlowReader,
    ]);
}
