//! The check that a TCP port accepts connections.

use std::time::Duration;

use async_trait::async_trait;
use health_connection::Resolver;
use health_core::{BoxError, Check, CheckContext, CheckExt, Outcome, Registration};
use tokio::net::TcpSocket;

use super::connect::{connect, deadline, failed};
use crate::clock;
use crate::endpoint::Endpoint;

const NAME: &str = "tcp";

/// Checks that a TCP port accepts connections. Use it for a server that has no more specific check.
///
/// The check is healthy if any address of the host accepts the connection, and unhealthy otherwise.
/// The kernel accepts connections even if the program behind the port hangs, so prefer `HttpCheck`
/// (`http` feature) for an HTTP server.
///
/// # Servers that count connections
///
/// MySQL and MariaDB count a connection without a login as a failed one, and lock out a host after
/// `max_connect_errors` failures in a row. Other servers log each such connection. To avoid both,
/// the check resets the connection on Linux before the server can accept it. The server still sees
/// the connection on other systems, through a proxy, or if this machine is too busy to close the
/// connection within 200 ms. For a database, use its own check, such as `MysqlCheck`.
///
/// The check is registered as `tcp`, and runs every 5 s with a timeout of 5 s. Its details are
/// `latency_ms` and `remote_address`.
///
/// # Examples
///
/// ```
/// use health_checks::net::TcpCheck;
/// use health_core::CheckExt;
///
/// let registration = TcpCheck::new("smtp.example.com:25").named("mail");
/// ```
#[derive(Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct TcpCheck {
    endpoint: Result<Endpoint, String>,
    resolver: Resolver,
}

impl TcpCheck {
    /// Creates a check of `endpoint`, such as `db.example.com:5432`, `10.0.0.1:80` or `[::1]:80`.
    ///
    /// Registration fails unless `endpoint` is `host:port`.
    pub fn new(endpoint: &str) -> Self {
        Self {
            endpoint: Endpoint::parse(endpoint),
            resolver: Resolver::default(),
        }
    }
}

#[async_trait]
impl Check for TcpCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let begin = clock::now();
        let endpoint = match &self.endpoint {
            Ok(endpoint) => endpoint,
            Err(problem) => return Outcome::unhealthy(problem.clone()),
        };
        match connect(&self.resolver, endpoint, close_with_reset, deadline(cx)).await {
            Ok((_, address)) => Outcome::healthy()
                .with_message(format!("{endpoint} accepts connections"))
                .detail("latency_ms", clock::since_ms(begin))
                .detail("remote_address", address.to_string()),
            Err(error) => failed(&format!("cannot connect to {endpoint}"), &error),
        }
    }

    fn validate(&self) -> Result<(), BoxError> {
        self.endpoint.clone()?;
        Ok(())
    }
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

#[cfg(not(target_os = "linux"))]
fn close_with_reset(_: &TcpSocket) {}

impl From<TcpCheck> for Registration {
    fn from(check: TcpCheck) -> Self {
        Registration::new(NAME, check)
            .description("a TCP port that must accept connections")
            .timeout(Duration::from_secs(5))
    }
}
