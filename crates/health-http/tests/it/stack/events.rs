//! The stream of events over real sockets: many readers, slow ones, and the end.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use health_core::{Health, ReporterSpec};
use health_testkit::harness::until;

use super::node::{Placement, is_idle, runtime, serve};
use crate::client::connect_with_small_buffer;

struct Reader {
    socket: TcpStream,
    received: Vec<u8>,
}

impl Reader {
    fn open(address: SocketAddr) -> Self {
        Self::new(TcpStream::connect(address).unwrap())
    }

    fn new(mut socket: TcpStream) -> Self {
        socket
            .set_read_timeout(Some(Duration::from_secs(60)))
            .unwrap();
        socket
            .write_all(b"GET /health/events HTTP/1.1\r\nhost: node\r\n\r\n")
            .unwrap();
        Self {
            socket,
            received: Vec::new(),
        }
    }

    fn read_until(&mut self, what: &str) {
        let mut chunk = [0; 4096];
        while !self
            .received
            .windows(what.len())
            .any(|at| at == what.as_bytes())
        {
            let read = self.socket.read(&mut chunk).unwrap();
            assert_ne!(read, 0, "the stream ended before {what:?}");
            self.received.extend_from_slice(&chunk[..read]);
        }
        self.received.clear();
    }

    /// Whether the response is complete.
    fn ends_cleanly(mut self) -> bool {
        let mut rest = self.received;
        self.socket.read_to_end(&mut rest).unwrap();
        rest.ends_with(b"0\r\n\r\n")
    }
}

#[test]
fn closing_ends_the_streams_cleanly_and_at_once() {
    for placement in Placement::both() {
        let runtime = runtime(1);
        let health = Health::new();
        // Streams that are cut at the close deadline do not end cleanly.
        let (server, address) = serve(&runtime, &health, placement);
        let mut readers: Vec<_> = (0..20).map(|_| Reader::open(address)).collect();
        for reader in &mut readers {
            reader.read_until("event: beat");
        }

        runtime.block_on(server.close());
        for reader in readers {
            assert!(reader.ends_cleanly());
        }
    }
}

#[test]
fn a_reader_that_reads_nothing_does_not_delay_the_others() {
    const READERS: usize = 10;
    let runtime = runtime(2);
    let health = Health::new();
    let (server, address) = serve(&runtime, &health, Placement::Application);
    let queue = health
        .register_reporter(ReporterSpec::new("queue"))
        .unwrap();

    let slow = Reader::new(connect_with_small_buffer(address));
    let mut readers: Vec<_> = (0..READERS).map(|_| Reader::open(address)).collect();
    for reader in &mut readers {
        reader.read_until("event: beat");
    }

    // Together the messages are more than the kernel buffers for the slow reader.
    for round in 0..200 {
        queue.set_degraded(format!("round {round}. {}", "x".repeat(900)));
        for reader in &mut readers {
            reader.read_until(&format!("round {round}."));
        }
        queue.set_healthy();
        for reader in &mut readers {
            reader.read_until(r#""to":"healthy""#);
        }
    }

    drop(slow);
    drop(readers);
    until("all connections to close", || {
        queue.beat();
        // The server notices a closed connection only when it writes.
        queue.set_degraded("an event");
        queue.set_healthy();
        is_idle(address)
    });
    runtime.block_on(server.close());
}
