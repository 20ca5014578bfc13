//! Connects to the first address of an endpoint that accepts the connection.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use health_connection::Resolver;
use health_core::{CheckContext, Outcome};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout_at;

use crate::clock;
use crate::endpoint::Endpoint;

/// How much of a run's time is kept to report what it waited for.
pub(crate) const RESERVE: Duration = Duration::from_millis(20);

/// When a run stops waiting: shortly before its deadline, so that it can report what it waited for.
pub(crate) fn deadline(cx: &CheckContext) -> Instant {
    clock::shortly_before(clock::now(), cx.deadline(), RESERVE)
}

pub(crate) fn timed_out(message: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, message.into())
}

/// The outcome of a run that failed with `error`. `subject` is the start of the message.
pub(crate) fn failed(subject: &str, error: &io::Error) -> Outcome {
    let message = format!("{subject}: {error}");
    match error.kind() {
        io::ErrorKind::TimedOut => Outcome::timeout(message),
        _ => Outcome::unhealthy(message),
    }
}

/// The addresses of `host`. Cancel safe.
pub(crate) async fn resolve(
    resolver: &Resolver,
    host: &str,
    port: u16,
    deadline: Instant,
) -> io::Result<Vec<SocketAddr>> {
    timeout_at(deadline.into(), resolver.addresses(host, port))
        .await
        .map_err(|_| timed_out("the name lookup timed out"))?
        .map_err(|error| io::Error::other(error.to_string()))
}

/// Connects to the first address of `endpoint` that accepts the connection. `prepare` sets the
/// options of each socket. Cancel safe.
pub(crate) async fn connect(
    resolver: &Resolver,
    endpoint: &Endpoint,
    prepare: fn(&TcpSocket),
    deadline: Instant,
) -> io::Result<(TcpStream, SocketAddr)> {
    let addresses = resolve(resolver, endpoint.host(), endpoint.port(), deadline).await?;
    try_in_turn(&addresses, endpoint, prepare, deadline).await
}

/// Each address gets an equal share of the remaining time, so that the next one is tried if one
/// drops packets.
async fn try_in_turn(
    addresses: &[SocketAddr],
    endpoint: &Endpoint,
    prepare: fn(&TcpSocket),
    deadline: Instant,
) -> io::Result<(TcpStream, SocketAddr)> {
    let mut last_error = io::Error::other("the name has no address");
    for (tried, &address) in addresses.iter().enumerate() {
        let now = clock::now();
        let left = u32::try_from(addresses.len() - tried).unwrap_or(u32::MAX);
        let share = now + deadline.saturating_duration_since(now) / left;
        let attempt = async {
            let socket = match address {
                SocketAddr::V4(_) => TcpSocket::new_v4()?,
                SocketAddr::V6(_) => TcpSocket::new_v6()?,
            };
            prepare(&socket);
            socket.connect(address).await
        };
        // The caller names the endpoint, so only an address that came from a lookup adds anything.
        let at = match endpoint.host().parse::<IpAddr>() {
            Ok(_) => String::new(),
            Err(_) => format!(" at {}", address.ip()),
        };
        last_error = match timeout_at(share.into(), attempt).await {
            Ok(Ok(stream)) => return Ok((stream, address)),
            Ok(Err(error)) => io::Error::other(format!("{error}{at}")),
            Err(_) => timed_out(format!("the connection timed out{at}")),
        };
    }
    Err(last_error)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::cell::RefCell;
    use std::net::Ipv4Addr;

    use super::*;

    thread_local! {
        static ATTEMPTS: RefCell<Vec<Instant>> = RefCell::default();
    }

    #[tokio::test]
    async fn silent_addresses_share_the_time() {
        // A listener with a full queue drops packets, as a firewall does.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let listener = socket.listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        let _queued = TcpStream::connect(address).await.unwrap();

        tokio::time::pause();
        let start = clock::now();
        let endpoint = Endpoint::parse("db:5432").unwrap();
        let record = |_: &TcpSocket| ATTEMPTS.with_borrow_mut(|all| all.push(clock::now()));
        let deadline = start + Duration::from_secs(6);
        let result = try_in_turn(&[address; 3], &endpoint, record, deadline).await;

        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::TimedOut);
        let attempts = ATTEMPTS.take().into_iter();
        let seconds: Vec<_> = attempts.map(|at| (at - start).as_secs()).collect();
        assert_eq!(seconds, [0, 2, 4]);
    }
}
