//! An HTTP/1.1 client that sends the requests of a Kubernetes probe.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

/// Longer than any response takes, also under valgrind.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
}

/// A connection that serves one request after the other.
pub(crate) struct Connection {
    stream: TcpStream,
}

impl Connection {
    pub(crate) fn open(address: SocketAddr) -> Result<Self> {
        Self::open_with_timeout(address, TIMEOUT)
    }

    pub(crate) fn open_with_timeout(address: SocketAddr, timeout: Duration) -> Result<Self> {
        let stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        Ok(Self { stream })
    }

    pub(crate) fn get(&mut self, path: &str) -> Result<Response> {
        self.request(path, "")
    }

    pub(crate) fn post(&mut self, path: &str, body: &str) -> Result<Response> {
        let length = body.len();
        self.send(&format!(
            "POST {path} HTTP/1.1\r\nHost: a\r\nContent-Length: {length}\r\n\r\n{body}"
        ))
    }

    fn request(&mut self, path: &str, header: &str) -> Result<Response> {
        let host = self.stream.peer_addr()?;
        let request = format!(
            "GET {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: kube-probe/1.33\r\nAccept: */*\r\n{header}\r\n"
        );
        self.send(&request)
    }

    fn send(&mut self, request: &str) -> Result<Response> {
        self.stream.write_all(request.as_bytes())?;
        let (mut received, mut chunk) = (Vec::new(), [0; 16 * 1024]);
        loop {
            if let Some(response) = parse(&received)? {
                return Ok(response);
            }
            let length = self.stream.read(&mut chunk)?;
            ensure!(length > 0, "the connection ended before the response");
            received.extend(chunk.iter().take(length));
        }
    }
}

/// Sends one request on a new connection, and waits until the server has closed it.
pub(crate) fn get(address: SocketAddr, path: &str) -> Result<Response> {
    let mut connection = Connection::open(address)?;
    let response = connection.request(path, "Connection: close\r\n")?;
    let rest = connection.stream.read(&mut [0])?;
    ensure!(rest == 0, "bytes after the response");
    Ok(response)
}

/// Runs a command of the admin service.
pub(crate) fn command(
    address: SocketAddr,
    token: &str,
    name: &str,
    arguments: &serde_json::Value,
) -> Result<Response> {
    let body = arguments.to_string();
    let headers = format!(
        "Host: {address}\r\nAuthorization: Bearer {token}\r\nContent-Length: {}",
        body.len()
    );
    Connection::open(address)?.send(&format!(
        "POST /commands/{name} HTTP/1.1\r\n{headers}\r\n\r\n{body}"
    ))
}

/// Parses a response; `None` while it is incomplete.
fn parse(received: &[u8]) -> Result<Option<Response>> {
    let mut headers = [httparse::EMPTY_HEADER; 32];
    let mut head = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(head_length) = head.parse(received)? else {
        return Ok(None);
    };
    let status = head.code.context("no status code")?;
    let mut headers = headers.iter();
    let length = headers.find(|header| header.name.eq_ignore_ascii_case("content-length"));
    let length = length.context("a response without content-length")?.value;
    let length: usize = std::str::from_utf8(length)?.parse()?;
    let body = received.get(head_length..).unwrap_or_default();
    ensure!(body.len() <= length, "bytes after the response");
    let body = (body.len() == length).then(|| body.to_vec());
    Ok(body.map(|body| Response { status, body }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_parsed_when_it_is_complete() {
        let response = b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 4\r\n\r\nabcd";
        for length in 0..response.len() {
            assert!(parse(&response[..length]).unwrap().is_none(), "{length}");
        }
        let parsed = parse(response).unwrap().unwrap();
        assert_eq!((parsed.status, parsed.body), (503, b"abcd".to_vec()));
        assert!(parse(&[response.as_slice(), b"e"].concat()).is_err());
        assert!(parse(b"HTTP/1.1 200 OK\r\n\r\n").is_err());
    }
}
