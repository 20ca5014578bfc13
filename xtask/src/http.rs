//! A minimal HTTP client for the examples. It never retries, so every failed request is visible.

use std::fmt;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

/// How long connecting and each read may take by default.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Reuses its connection until a request fails or the server sends `Connection: close`.
pub(crate) struct Client {
    address: SocketAddr,
    read_timeout: Duration,
    idle: Option<BufReader<TcpStream>>,
}

impl Client {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self {
            address,
            read_timeout: TIMEOUT,
            idle: None,
        }
    }

    /// Sets how long each read may take. Use it for a slow response.
    pub(crate) fn read_timeout(mut self, timeout: Duration) -> Self {
        self.read_timeout = timeout;
        self
    }

    /// Whether the next request will reuse a connection.
    pub(crate) fn is_connected(&self) -> bool {
        self.idle.is_some()
    }

    /// Fails unless the response is complete and has status 200.
    pub(crate) fn get(&mut self, path: &str) -> Result<()> {
        let mut stream = match self.idle.take() {
            Some(stream) => stream,
            None => BufReader::new(TcpStream::connect_timeout(&self.address, TIMEOUT)?),
        };
        stream.get_ref().set_read_timeout(Some(self.read_timeout))?;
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

/// The result of each request.
pub(crate) struct Requests(pub(crate) Vec<Result<()>>);

impl Requests {
    pub(crate) fn expect_no_loss(&self) -> Result<()> {
        println!("{self}");
        ensure!(
            !self.0.is_empty() && self.0.iter().all(Result::is_ok),
            "{self}"
        );
        Ok(())
    }

    pub(crate) fn expect_loss(&self) -> Result<()> {
        println!("{self}");
        ensure!(
            self.0.iter().any(Result::is_err),
            "the control lost nothing"
        );
        Ok(())
    }
}

impl fmt::Display for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lost: Vec<_> = self
            .0
            .iter()
            .filter_map(|result| result.as_ref().err())
            .collect();
        write!(f, "lost {} of {} requests", lost.len(), self.0.len())?;
        lost.first()
            .map_or(Ok(()), |err| write!(f, "; first: {err:#}"))
    }
}
