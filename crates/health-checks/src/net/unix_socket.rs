//! The check that a Unix socket accepts connections.

use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use health_core::{Check, CheckContext, CheckExt, Outcome, Registration};
use tokio::net::UnixStream;
use tokio::time::timeout_at;

use super::connect::deadline;
use crate::clock;
use crate::invalid::InvalidCheck;

const NAME: &str = "unix-socket";

/// Connects to the Unix stream socket at a path, and closes the connection.
///
/// Healthy if the socket accepts the connection, otherwise unhealthy. The kernel accepts connections
/// also if the program behind the socket does not answer.
///
/// The server may count or log a connection on which nothing is sent (MySQL and MariaDB in
/// `Aborted_connects`). For a database, use its own check, such as `MysqlCheck`.
///
/// Registered as `unix-socket`, every 5 s, with a timeout of 5 s. Its detail is `latency_ms`.
///
/// # Examples
///
/// ```
/// use health_checks::net::UnixSocketCheck;
///
/// let check = UnixSocketCheck::new("/run/postgresql/.s.PGSQL.5432")?;
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct UnixSocketCheck {
    path: PathBuf,
}

impl UnixSocketCheck {
    /// Connects to the socket at `path`, which need not exist yet. The kernel limits the path to about 100
    /// bytes.
    ///
    /// # Errors
    ///
    /// Fails if the path is empty, too long, or has a zero byte.
    pub fn new(path: impl Into<PathBuf>) -> Result<Self, InvalidCheck> {
        let path = path.into();
        if path.as_os_str().is_empty()
            || path.as_os_str().as_bytes().contains(&0)
            || SocketAddr::from_pathname(&path).is_err()
        {
            return Err(InvalidCheck::new(
                NAME,
                "its path is empty, too long for a socket, or has a zero byte; give a shorter path",
            ));
        }
        Ok(Self { path })
    }

    fn outcome(&self, begin: Instant, connected: Option<io::Result<()>>) -> Outcome {
        let socket = self.path.display();
        match connected {
            Some(Ok(())) => Outcome::healthy()
                .with_message(format!("socket {socket} accepts connections"))
                .detail("latency_ms", clock::since_ms(begin)),
            Some(Err(error)) => Outcome::unhealthy(format!("socket {socket} {}", describe(&error)))
                .with_error(error),
            None => Outcome::timeout(format!(
                "socket {socket} does not accept the connection in time"
            )),
        }
    }
}

#[async_trait]
impl Check for UnixSocketCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let begin = clock::instant();
        let connected = timeout_at(deadline(cx).into(), UnixStream::connect(&self.path)).await;
        self.outcome(begin, connected.ok().map(|stream| stream.map(drop)))
    }
}

impl From<UnixSocketCheck> for Registration {
    fn from(check: UnixSocketCheck) -> Self {
        Registration::new(NAME, check)
            .description("a Unix socket that must accept connections")
            .timeout(Duration::from_secs(5))
    }
}

fn describe(error: &io::Error) -> &'static str {
    use io::ErrorKind as Kind;
    match error.kind() {
        Kind::NotFound => "does not exist; start its server, or correct the path",
        Kind::ConnectionRefused => "refuses connections; start its server",
        Kind::PermissionDenied => "refuses the service; give it the permission",
        Kind::WouldBlock => "has a full queue of connections; its server does not accept them",
        Kind::NotADirectory => "does not exist; correct the path",
        _ => "cannot be connected to; check that it is a stream socket",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages() {
        use io::ErrorKind as Kind;
        let check = UnixSocketCheck::new("/run/x.sock").unwrap();
        let begin = clock::instant();
        for (kind, words) in [
            (Kind::NotFound, "socket /run/x.sock does not exist"),
            (
                Kind::ConnectionRefused,
                "socket /run/x.sock refuses connections",
            ),
            (Kind::PermissionDenied, "give it the permission"),
            (Kind::WouldBlock, "full queue"),
            (Kind::Other, "cannot be connected to"),
        ] {
            let outcome = check.outcome(begin, Some(Err(kind.into())));
            assert!(outcome.message().contains(words), "{}", outcome.message());
            assert!(outcome.error().is_some());
        }
        let outcome = check.outcome(begin, None);
        assert_eq!(outcome.cause(), health_core::model::Cause::Timeout);
        assert_eq!(
            outcome.message(),
            "socket /run/x.sock does not accept the connection in time"
        );
    }

    #[test]
    fn paths_that_no_socket_can_have_are_refused() {
        for bad in ["", &"x".repeat(200), "/run/\0x"] {
            assert!(UnixSocketCheck::new(bad).is_err(), "{bad}");
        }
    }
}
