//! Connects to the first address of an endpoint that accepts the connection.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use health_core::{CheckContext, Outcome};
use thiserror::Error;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout_at;

use crate::clock;
use crate::endpoint::Endpoint;
use crate::resolver::Resolver;

/// How much of a run's time is kept to report what it waited for.
const RESERVE: Duration = Duration::from_millis(20);

/// When a run stops waiting: shortly before its deadline, so that it can report what it waited for.
pub(crate) fn deadline(cx: &CheckContext) -> Instant {
    clock::shortly_before(clock::instant(), cx.deadline(), RESERVE)
}

/// Each message is shown after the name of the endpoint.
#[derive(Debug, Error)]
pub(crate) enum ConnectError {
    #[error("its name is not resolved in time; check the DNS servers of this machine")]
    NameTimeout,
    #[error("its name cannot be resolved; correct it, or check the DNS servers of this machine")]
    Name(#[source] io::Error),
    #[error("its name has no address; correct it, or its DNS entry")]
    NoAddress,
    #[error(
        "its address is link-local or a metadata service's, which is refused; allow it if it is intended"
    )]
    Guarded,
    #[error(
        "no answer from {0} in time; check that the machine is up, and that no firewall drops packets"
    )]
    Timeout(SocketAddr),
    #[error("{address} {}", describe(source))]
    Failed {
        address: SocketAddr,
        source: io::Error,
    },
}

impl ConnectError {
    /// `subject` is the start of the message.
    pub(crate) fn outcome(self, subject: &str) -> Outcome {
        let message = format!("{subject}: {self}");
        let outcome = match self {
            Self::NameTimeout | Self::Timeout(_) => Outcome::timeout(message),
            _ => Outcome::unhealthy(message),
        };
        outcome.with_error(self)
    }
}

/// Connects to the first address of `endpoint` that accepts the connection. Addresses for which
/// `refused` returns true are skipped. Cancel safe.
pub(crate) async fn connect(
    resolver: &Resolver,
    endpoint: &Endpoint,
    refused: fn(IpAddr) -> bool,
    deadline: Instant,
) -> Result<TcpStream, ConnectError> {
    try_addresses(resolver, endpoint, refused, deadline, async |address| {
        TcpStream::connect(address).await
    })
    .await
}

/// The address of `endpoint` that accepts connections. On Linux, the server does not notice the
/// connection. Cancel safe.
pub(crate) async fn probe(
    resolver: &Resolver,
    endpoint: &Endpoint,
    deadline: Instant,
) -> Result<SocketAddr, ConnectError> {
    try_addresses(
        resolver,
        endpoint,
        |_| false,
        deadline,
        async |address| {
            let socket = match address {
                SocketAddr::V4(_) => TcpSocket::new_v4()?,
                SocketAddr::V6(_) => TcpSocket::new_v6()?,
            };
            #[cfg(target_os = "linux")]
            close_with_reset(&socket);
            socket.connect(address).await.map(|_stream| address)
        },
    )
    .await
}

/// Delays the last packet of the handshake, and closes with a reset. So the server's kernel drops
/// the connection before the server can accept it.
///
/// Otherwise the server would accept a connection on which nothing is sent. MySQL and MariaDB count
/// that as a failed login, and lock out hosts that have too many.
#[cfg(target_os = "linux")]
fn close_with_reset(socket: &TcpSocket) {
    // If the delay cannot be set, the server may accept the connection. It would log a reset.
    if socket2::SockRef::from(socket)
        .set_tcp_quickack(false)
        .is_ok()
    {
        let _ = socket2::SockRef::from(socket).set_linger(Some(Duration::ZERO));
    }
}

/// Calls `connect` for one address after the other until it succeeds. Each address gets an equal
/// share of the remaining time, so that the next one is tried if one drops packets.
async fn try_addresses<T>(
    resolver: &Resolver,
    endpoint: &Endpoint,
    refused: fn(IpAddr) -> bool,
    deadline: Instant,
    connect: impl AsyncFn(SocketAddr) -> io::Result<T>,
) -> Result<T, ConnectError> {
    let addresses = timeout_at(
        deadline.into(),
        resolver.addresses(endpoint.host(), endpoint.port()),
    )
    .await
    .map_err(|_| ConnectError::NameTimeout)?
    .map_err(ConnectError::Name)?;
    let mut problem = ConnectError::NoAddress;
    let allowed: Vec<_> = addresses
        .iter()
        .filter(|address| !refused(address.ip()))
        .collect();
    if allowed.len() < addresses.len() {
        problem = ConnectError::Guarded;
    }
    for (tried, &&address) in allowed.iter().enumerate() {
        let now = clock::instant();
        let left = u32::try_from(allowed.len() - tried).unwrap_or(u32::MAX);
        let share = now + deadline.saturating_duration_since(now) / left;
        problem = match timeout_at(share.into(), connect(address)).await {
            Ok(Ok(connected)) => return Ok(connected),
            Ok(Err(source)) => ConnectError::Failed { address, source },
            Err(_) => ConnectError::Timeout(address),
        };
    }
    Err(problem)
}

fn describe(error: &io::Error) -> &'static str {
    use io::ErrorKind as Kind;
    match error.kind() {
        Kind::ConnectionRefused => "refuses connections; start the server, or correct the port",
        Kind::HostUnreachable | Kind::NetworkUnreachable | Kind::NetworkDown => {
            "is not reachable; check the routes and the network of this machine"
        }
        Kind::TimedOut => {
            "does not answer; check that the machine is up, and that no firewall drops packets"
        }
        Kind::ConnectionReset | Kind::ConnectionAborted => {
            "closes connections at once; check the server's limits"
        }
        Kind::PermissionDenied => "must not be connected to; check the firewall of this machine",
        Kind::AddrNotAvailable => "cannot be connected to; this machine is out of local ports",
        _ => "cannot be connected to",
    }
}

#[cfg(test)]
mod tests {
    use health_core::{Status, model::Cause};

    use super::*;

    #[test]
    fn messages() {
        let address: SocketAddr = "10.0.0.1:80".parse().unwrap();
        let failed = |kind: io::ErrorKind| ConnectError::Failed {
            address,
            source: kind.into(),
        };
        for (error, cause, words) in [
            (
                ConnectError::NameTimeout,
                Cause::Timeout,
                "not resolved in time",
            ),
            (
                ConnectError::Name(io::Error::other("x")),
                Cause::Reported,
                "cannot be resolved",
            ),
            (ConnectError::NoAddress, Cause::Reported, "no address"),
            (ConnectError::Guarded, Cause::Reported, "link-local"),
            (
                ConnectError::Timeout(address),
                Cause::Timeout,
                "no answer from 10.0.0.1:80",
            ),
            (
                failed(io::ErrorKind::ConnectionRefused),
                Cause::Reported,
                "10.0.0.1:80 refuses connections",
            ),
            (
                failed(io::ErrorKind::HostUnreachable),
                Cause::Reported,
                "not reachable",
            ),
            (
                failed(io::ErrorKind::Other),
                Cause::Reported,
                "cannot be connected",
            ),
        ] {
            let outcome = error.outcome("tcp db:80");
            assert_eq!(outcome.status(), Status::Unhealthy);
            assert_eq!(outcome.cause(), cause, "{words}");
            assert!(outcome.message().starts_with("tcp db:80: "));
            assert!(outcome.message().contains(words), "{}", outcome.message());
            assert!(outcome.error().is_some());
        }
    }
}
