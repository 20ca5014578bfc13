//! A minimal HTTP client for the examples. It never retries, so every failed request is visible.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

/// How long connecting and each read may take.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Reuses its connection until a request fails or the server sends `Connection: close`.
pub(crate) struct Client {
    address: SocketAddr,
    idle: Option<BufReader<TcpStream>>,
}

impl Client {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self {
            address,
            idle: None,
        }
    }

    /// Fails unless the response is complete and has status 200.
    pub(crate) fn get(&mut self, path: &str) -> Result<()> {
        let mut stream = match self.idle.take() {
            Some(stream) => stream,
            None => BufReader::new(TcpStream::connect_timeout(&self.address, TIMEOUT)?),
        };
        stream.get_ref().set_read_timeout(Some(TIMEOUT))?;
        let request = format!("GET {path} HTTP/1.1\r\nhost: {}\r\n\r\n", self.address);
        stream.get_mut().write_all(request.as_bytes())?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(stream.read_line(&mut head)? > 0, "connection closed");
        }
        let field = |prefix| head.lines().find_map(|line| line.strip_prefix(prefix));
        let status = field("HTTP/1.1 ").context("no status line")?;
        ensure!(status.starts_with("200"), "status {status}");
        let length = field("content-length: ").context("no content-length")?;
        stream.read_exact(&mut vec![0; length.parse()?])?;
        self.idle = (field("connection: ") != Some("close")).then_some(stream);
        Ok(())
    }
}
