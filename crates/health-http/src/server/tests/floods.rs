//! Probers are answered while other clients flood the server. The floods rely on Linux's TCP.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::mpsc::{self, TryRecvError};
use std::thread::sleep;
use std::time::Duration;

use health_testkit::harness::until;
use health_testkit::open_files;

use super::harness::{no_timeouts, start};
use crate::server::Limits;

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
/// How many sockets the bad clients hold.
const BAD_CLIENTS: usize = 1000;

/// 500 new clients a second keep more connections than the server allows. Probers send their
/// request 2, 20 and 200 ms after they connect, and each is answered at the first try.
fn assert_probers_are_answered_among(kinds: &[BadClient]) {
    let _files = open_files::reserve(MAX_CONNECTIONS + BAD_CLIENTS);
    let server = start(Limits {
        connections: MAX_CONNECTIONS,
        ..no_timeouts()
    });

    std::thread::scope(|scope| {
        // Dropping the sender ends the flood, also after a failed assertion.
        let (_stop, stopped) = mpsc::channel::<()>();
        scope.spawn(move || {
            let mut held = VecDeque::new();
            for kind in kinds.iter().cycle() {
                if stopped.try_recv() == Err(TryRecvError::Disconnected) {
                    break;
                }

                let mut socket = TcpStream::connect(server.address).unwrap();
                if kind.begin(&mut socket).is_ok() {
                    held.push_back((*kind, socket));
                }
                if held.len() > BAD_CLIENTS {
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

        for (delay, count, answered) in probers {
            assert_eq!(
                answered.join().unwrap(),
                count,
                "{delay} ms after connecting"
            );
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
