//! Requests TLS on a connection that begins in plain text.

use std::io;
use std::net::IpAddr;
use std::time::Instant;

use health_core::integration::util::truncate;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout_at;

use crate::net::connect::timed_out;

/// PostgreSQL's `SSLRequest`: its length, and the code 80877103.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
const QUIT: &[u8] = b"QUIT\r\n";
/// RFC 5321 allows 512 bytes in each line of a reply.
const MAX_REPLY_BYTES: u64 = 64 * 512;
const MAX_QUOTED_BYTES: usize = 200;

/// What a server speaks on a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    /// The handshake begins at once.
    Tls,
    Postgres,
    Smtp,
}

impl Protocol {
    /// Returns when the server expects the handshake.
    pub(super) async fn request_tls(
        self,
        stream: &mut TcpStream,
        deadline: Instant,
    ) -> io::Result<()> {
        let request = async {
            match self {
                Self::Tls => Ok(()),
                Self::Postgres => request_of_postgres(stream).await,
                Self::Smtp => request_of_smtp(stream).await,
            }
        };
        timeout_at(deadline.into(), request)
            .await
            .map_err(|_| timed_out("the request for TLS timed out"))?
    }

    /// What a client sends before it disconnects. Mail servers log a client that leaves without
    /// `QUIT`, and fail2ban may ban it.
    pub(super) fn last_message(self) -> Option<&'static [u8]> {
        (self == Self::Smtp).then_some(QUIT)
    }
}

async fn request_of_postgres(stream: &mut TcpStream) -> io::Result<()> {
    stream.write_all(&SSL_REQUEST).await?;

    let mut response = [0];
    if stream.read(&mut response).await? == 0 {
        return Err(closed());
    }
    Err(io::Error::other(match response {
        [b'S'] => return Ok(()),
        [b'N'] => "the server declined TLS",
        // The protocol advises against showing this error, because the server is not verified yet.
        [b'E'] => "the server responded to the request for TLS with an error",
        _ => "the response is not that of PostgreSQL",
    }))
}

/// Follows RFC 3207. Plain text after the last reply is discarded with the buffer.
async fn request_of_smtp(stream: &mut TcpStream) -> io::Result<()> {
    // RFC 5321 lets a client without a domain name introduce itself by its address.
    let hello = match stream.local_addr()?.ip() {
        IpAddr::V4(address) => format!("EHLO [{address}]\r\n"),
        IpAddr::V6(address) => format!("EHLO [IPv6:{address}]\r\n"),
    };

    let mut stream = BufReader::new(stream);
    for (command, expected, refusal) in [
        ("", "220", "the server refused the session"),
        (&hello, "250", "the server refused EHLO"),
        ("STARTTLS\r\n", "220", "the server declined TLS"),
    ] {
        stream.write_all(command.as_bytes()).await?;
        let reply = read_reply(&mut stream).await?;
        if !reply.starts_with(expected) {
            let _ = stream.write_all(QUIT).await;
            let reply = truncate(&reply, MAX_QUOTED_BYTES);
            return Err(io::Error::other(format!("{refusal}: {reply}")));
        }
    }
    Ok(())
}

/// Returns the last line of a reply. The other lines have a hyphen after their code.
async fn read_reply(stream: &mut BufReader<&mut TcpStream>) -> io::Result<String> {
    let mut reply = stream.take(MAX_REPLY_BYTES);
    loop {
        let mut line = Vec::new();
        if reply.read_until(b'\n', &mut line).await? == 0 && reply.limit() > 0 {
            return Err(closed());
        }
        match line[..] {
            [b'2'..=b'5', b'0'..=b'9', b'0'..=b'9', b'-', ..] => {}
            [b'2'..=b'5', b'0'..=b'9', b'0'..=b'9', .., b'\n'] => {
                return Ok(String::from_utf8_lossy(&line).trim_end().to_owned());
            }
            _ => return Err(io::Error::other("the response is not that of SMTP")),
        }
    }
}

fn closed() -> io::Error {
    io::Error::other("the server closed the connection before TLS")
}
