//! A blocking HTTP/1 client that can send any bytes. Its timeouts only end a test that hangs.
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};

use health_testkit::harness::WAIT_LIMIT;
use serde_json::Value;
use socket2::{Domain, Socket, Type};

/// Sends one GET on a new connection.
pub(crate) fn get(address: SocketAddr, path: &str) -> Reply {
    Client::connect(address).get(path)
}

/// Connects with the smallest receive buffer, so that the writes of the server soon block.
pub(crate) fn connect_with_small_buffer(address: SocketAddr) -> TcpStream {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_recv_buffer_size(1).unwrap();
    socket.connect(&address.into()).unwrap();
    socket.into()
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Reply {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    pub(crate) fn has_connection_close(&self) -> bool {
        self.head.contains("\r\nconnection: close")
    }
}

/// One connection.
pub(crate) struct Client<T = TcpStream> {
    pub(crate) socket: T,
    pending: Vec<u8>,
}

impl Client {
    pub(crate) fn connect(address: SocketAddr) -> Self {
        let socket = TcpStream::connect(address).unwrap();
        socket.set_read_timeout(Some(WAIT_LIMIT)).unwrap();
        socket.set_write_timeout(Some(WAIT_LIMIT)).unwrap();
        socket.set_nodelay(true).unwrap();
        Self::new(socket)
    }

    /// Closes the sending direction.
    pub(crate) fn half_close(&self) {
        // This fails if the connection has ended.
        let _ = self.socket.shutdown(Shutdown::Write);
    }
}

impl<T: Read + Write> Client<T> {
    pub(crate) fn new(socket: T) -> Self {
        Self {
            socket,
            pending: Vec::new(),
        }
    }

    pub(crate) fn send(&mut self, bytes: &str) {
        self.socket.write_all(bytes.as_bytes()).unwrap();
    }

    /// Sends bytes, unless the server closes the connection first.
    pub(crate) fn try_send(&mut self, bytes: &[u8]) {
        if let Err(error) = self.socket.write_all(bytes) {
            assert!(is_disconnect(&error), "the server does not read: {error}");
        }
    }

    /// Reads until the server closes or resets the connection.
    pub(crate) fn read_to_end(mut self) -> Vec<u8> {
        if let Err(error) = self.socket.read_to_end(&mut self.pending) {
            assert!(is_disconnect(&error), "the server hangs: {error}");
        }
        self.pending
    }

    pub(crate) fn request(&mut self, path: &str) {
        self.send(&format!("GET {path} HTTP/1.1\r\nhost: test\r\n\r\n"));
    }

    pub(crate) fn get(&mut self, path: &str) -> Reply {
        self.request(path);
        self.reply()
    }

    /// Sends a GET; `None` if the connection ends before the response.
    pub(crate) fn try_get(&mut self, path: &str) -> Option<Reply> {
        let request = format!("GET {path} HTTP/1.1\r\nhost: test\r\n\r\n");
        self.socket.write_all(request.as_bytes()).ok()?;
        self.try_reply()
    }

    /// The next response; panics when the connection ends before it is complete.
    pub(crate) fn reply(&mut self) -> Reply {
        self.try_reply().expect("a whole response")
    }

    /// The next response, if the connection does not end before it is complete.
    pub(crate) fn try_reply(&mut self) -> Option<Reply> {
        let mut chunk = vec![0; 64 << 10];
        loop {
            if let Some(reply) = self.take_reply() {
                return Some(reply);
            }
            match self.socket.read(&mut chunk) {
                Ok(0) => return None,
                Ok(n) => self.pending.extend_from_slice(&chunk[..n]),
                Err(error) if is_disconnect(&error) => return None,
                Err(error) => panic!("no response: {error}"),
            }
        }
    }

    fn take_reply(&mut self) -> Option<Reply> {
        let end = self
            .pending
            .windows(4)
            .position(|four| four == b"\r\n\r\n")?;
        let head = String::from_utf8(self.pending[..end].to_vec()).unwrap();
        let length = head
            .split("\r\n")
            .find_map(|line| line.strip_prefix("content-length: "));
        let length: usize = length.map_or(0, |length| length.parse().unwrap());
        let body = self.pending.get(end + 4..end + 4 + length)?;
        let body = String::from_utf8(body.to_vec()).unwrap();
        self.pending.drain(..end + 4 + length);
        let status = head[9..12].parse().unwrap();
        Some(Reply { status, head, body })
    }

    /// Waits until the server closes the connection; panics if it answers instead.
    pub(crate) fn assert_closed(&mut self) {
        assert_eq!(self.try_reply(), None);
    }
}

/// Whether the connection has ended, as opposed to a timeout.
fn is_disconnect(error: &std::io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::ConnectionAborted
    )
}
