//! Sends commands to a server, on a connection of the service or on one of its own.

use std::fmt;
use std::net::SocketAddr;

use health_checks::InvalidCheck;
use health_checks::server::{
    ErrorKind, IdleConnections, InFlight, QueryFuture, Resolver, ServerError, Stage,
    connect_to_any, timed,
};
use health_core::BoxError;
use redis::aio::{ConnectionLike, ConnectionManager, MultiplexedConnection};
use redis::io::AsyncDNSResolver;
use redis::{
    AsyncConnectionConfig, Client, Cmd, ConnectionAddr, FromRedisValue, RedisError, RedisFuture,
    RedisResult, Value,
};

use crate::NAME;

/// Where commands are sent: a connection or a pool that the service has, or a client that says where
/// to connect. Each of these converts into one:
///
/// | from | connection | after an outage |
/// |---|---|---|
/// | `redis::aio::ConnectionManager` | shared with the service | connects again |
/// | `redis::aio::MultiplexedConnection` | shared with the service | stays broken, as it does for the service |
/// | `deadpool_redis::Pool` (feature `deadpool`) | from the pool | connects again |
/// | `redis::Client` | one of its own, kept for the next time | connects again |
///
/// On a shared connection at most one command is in flight: while a command is not answered, no other
/// is sent. The timeouts of a shared connection apply as well; by default the crate `redis` waits
/// 500 ms for an answer.
///
/// If the compiler reports that one of these does not convert, its feature is off, or the service
/// uses another version of its crate: `cargo tree --duplicates` lists both.
pub struct ConnectionSource(Source);

enum Source {
    #[cfg(feature = "deadpool")]
    Pool(deadpool_redis::Pool),
    Shared {
        /// Sends a command on the connection.
        send: Box<dyn Fn(Cmd) -> QueryFuture<RedisResult<Value>> + Send + Sync>,
        in_flight: InFlight<RedisResult<Value>>,
    },
    Owned {
        client: Client,
        resolver: Resolver,
        idle: IdleConnections<MultiplexedConnection>,
    },
}

impl From<ConnectionManager> for ConnectionSource {
    fn from(connection: ConnectionManager) -> Self {
        Self::shared(connection)
    }
}

impl From<MultiplexedConnection> for ConnectionSource {
    fn from(connection: MultiplexedConnection) -> Self {
        Self::shared(connection)
    }
}

#[cfg(feature = "deadpool")]
impl From<deadpool_redis::Pool> for ConnectionSource {
    fn from(pool: deadpool_redis::Pool) -> Self {
        Self(Source::Pool(pool))
    }
}

impl From<Client> for ConnectionSource {
    fn from(client: Client) -> Self {
        Self(Source::Owned {
            client,
            resolver: Resolver::default(),
            idle: IdleConnections::default(),
        })
    }
}

impl ConnectionSource {
    /// A connection of its own, to `redis://[[user]:password@]host[:port][/database]`.
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed. An unreachable server is not an error here.
    pub fn connect(url: &str) -> Result<Self, InvalidCheck> {
        client(url).map(Self::from)
    }

    fn shared(connection: impl ConnectionLike + Clone + Send + Sync + 'static) -> Self {
        Self(Source::Shared {
            send: Box::new(move |command| {
                let mut connection = connection.clone();
                Box::pin(async move { connection.req_packed_command(&command).await })
            }),
            in_flight: InFlight::default(),
        })
    }

    /// Sends `PING`, and returns its latency in milliseconds.
    pub(crate) async fn ping(&self) -> Result<f64, ServerError> {
        let (answer, latency_ms) = self.send::<String>(&redis::cmd("PING")).await?;
        if answer == "PONG" {
            Ok(latency_ms)
        } else {
            Err(ServerError::new(ErrorKind::UnexpectedAnswer))
        }
    }

    /// Sends a command, and returns its answer. Cancel safe.
    pub(crate) async fn query<T: FromRedisValue>(&self, command: &Cmd) -> Result<T, ServerError> {
        let (answer, _) = self.send(command).await?;
        Ok(answer)
    }

    async fn send<T: FromRedisValue>(&self, command: &Cmd) -> Result<(T, f64), ServerError> {
        let answer = match &self.0 {
            #[cfg(feature = "deadpool")]
            Source::Pool(pool) => {
                // Dropped before the answer, the connection goes back to the pool, which sends a
                // `PING` before it is used again. The client discards the late answer.
                let mut connection = pool.get().await.map_err(pool_error)?;
                timed(connection.req_packed_command(command)).await
            }
            Source::Shared { send, in_flight } => {
                in_flight.wait().await;
                timed(in_flight.run(send(command.clone()))).await
            }
            Source::Owned {
                client,
                resolver,
                idle,
            } => Ok(send_on_owned(client, resolver, idle, command).await?),
        };
        let (answer, latency_ms) = answer.map_err(server_error)?;
        let answer = answer.extract_error().map_err(server_error)?;
        let answer = T::from_redis_value(answer).map_err(|error| server_error(error.into()))?;
        Ok((answer, latency_ms))
    }

    /// What an unanswered command is waiting for.
    pub(crate) fn stage(&self) -> Stage {
        match &self.0 {
            #[cfg(feature = "deadpool")]
            Source::Pool(pool) => {
                let status = pool.status();
                if status.available == 0 && status.size >= status.max_size {
                    Stage::Pool
                } else {
                    Stage::Query
                }
            }
            _ => Stage::Query,
        }
    }
}

/// Omits the address, which may contain a password.
impl fmt::Debug for ConnectionSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectionSource").finish_non_exhaustive()
    }
}

async fn send_on_owned(
    client: &Client,
    resolver: &Resolver,
    idle: &IdleConnections<MultiplexedConnection>,
    command: &Cmd,
) -> Result<(Value, f64), ServerError> {
    if let Some(mut connection) = idle.take()
        && let Ok(answer) = timed(connection.req_packed_command(command)).await
    {
        idle.keep(connection);
        return Ok(answer);
    }
    // The server may have closed an idle connection, which says nothing about its present state.
    let mut connection = connect(client, resolver).await?;
    let answer = timed(connection.req_packed_command(command)).await;
    let answer = answer.map_err(server_error)?;
    idle.keep(connection);
    Ok(answer)
}

/// Connects to the first address that completes the handshake. The client itself would choose a frozen
/// server that accepts TCP, and its lookups could hang in tokio's blocking pool.
async fn connect(
    client: &Client,
    resolver: &Resolver,
) -> Result<MultiplexedConnection, ServerError> {
    let open = |config: AsyncConnectionConfig| async move {
        let config = config
            .set_connection_timeout(None)
            .set_response_timeout(None);
        let connection = client.get_multiplexed_async_connection_with_config(&config);
        connection.await.map_err(server_error)
    };
    match client.get_connection_info().addr() {
        ConnectionAddr::Tcp(host, port) | ConnectionAddr::TcpTls { host, port, .. } => {
            let addresses = resolver.addresses(host, *port).await;
            let addresses = addresses.map_err(|error| server_error(error.into()))?;
            let config =
                |address| AsyncConnectionConfig::new().set_dns_resolver(FixedAddress(address));
            connect_to_any(&addresses, |address| open(config(*address))).await
        }
        _ => open(AsyncConnectionConfig::new()).await,
    }
}

/// The client of a URL. The error does not repeat the URL, which may contain a password.
pub(crate) fn client(url: &str) -> Result<Client, InvalidCheck> {
    Client::open(url).map_err(|_| {
        InvalidCheck::new(
            NAME,
            "cannot use the URL; give redis://[[user]:password@]host[:port][/database], or rediss:// with TLS enabled in the crate `redis`",
        )
    })
}

/// Makes the client connect to one address, while TLS still verifies the name.
struct FixedAddress(SocketAddr);

impl AsyncDNSResolver for FixedAddress {
    fn resolve<'a, 'b: 'a>(
        &'a self,
        _host: &'b str,
        _port: u16,
    ) -> RedisFuture<'a, Box<dyn Iterator<Item = SocketAddr> + Send + 'a>> {
        Box::pin(async move {
            Ok(Box::new(std::iter::once(self.0)) as Box<dyn Iterator<Item = SocketAddr> + Send>)
        })
    }
}

#[cfg(feature = "deadpool")]
fn pool_error(error: deadpool_redis::PoolError) -> ServerError {
    use deadpool_redis::{PoolError, TimeoutType};

    let kind = match error {
        PoolError::Backend(error) => return server_error(error),
        PoolError::Closed => ErrorKind::PoolClosed,
        PoolError::Timeout(TimeoutType::Wait) => ErrorKind::TimedOut(Stage::Pool),
        PoolError::Timeout(_) => ErrorKind::TimedOut(Stage::Connect),
        _ => ErrorKind::Pool,
    };
    ServerError::with_error(kind, error)
}

pub(crate) fn server_error(error: RedisError) -> ServerError {
    let kind = if error.is_timeout() {
        ErrorKind::TimedOut(Stage::Query)
    } else if error.is_connection_refusal() {
        ErrorKind::Refused
    } else {
        match error.kind() {
            redis::ErrorKind::AuthenticationFailed => ErrorKind::Credentials,
            redis::ErrorKind::Io if error.is_connection_dropped() => ErrorKind::Ended,
            redis::ErrorKind::Io => ErrorKind::Unreachable,
            redis::ErrorKind::Parse | redis::ErrorKind::UnexpectedReturnType => {
                ErrorKind::UnexpectedAnswer
            }
            _ => classify_reply(error.code().unwrap_or_default(), error.detail()),
        }
    };
    ServerError::with_error(kind, error)
}

/// Classifies an error reply by its first word.
fn classify_reply(code: &str, detail: Option<&str>) -> ErrorKind {
    match code {
        "NOAUTH" | "WRONGPASS" => ErrorKind::Credentials,
        "NOPERM" => ErrorKind::Permission("allow it the command with ACL SETUSER"),
        "LOADING" => ErrorKind::Specific("is loading its data; wait until it is done"),
        "MISCONF" => ErrorKind::Specific(
            "cannot save to its disk and refuses writes; free space, or repair the disk",
        ),
        "MASTERDOWN" => ErrorKind::Specific(
            "has lost its primary and serves no stale data; restore the primary",
        ),
        "BUSY" => ErrorKind::Specific("is busy with a script; wait, or end it with SCRIPT KILL"),
        "DENIED" => {
            ErrorKind::Specific("is in protected mode; set a password, or bind its addresses")
        }
        "ERR" if detail.is_some_and(|detail| detail.contains("max number of clients")) => {
            ErrorKind::TooManyConnections
        }
        _ => ErrorKind::Other,
    }
}

/// The error of an adapter, which only the log shows.
pub(crate) fn adapter_error(error: ServerError) -> BoxError {
    error.into_error(NAME)
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn each_error_has_a_remedy_and_shows_nothing_private() {
        let answer = |code: &str, detail: &str| {
            redis::make_extension_error(code.to_owned(), Some(format!("alice {detail}")))
        };
        let io = |kind: io::ErrorKind| RedisError::from(io::Error::from(kind));
        for (error, words) in [
            (io(io::ErrorKind::TimedOut), "in time"),
            (io(io::ErrorKind::ConnectionRefused), "start it"),
            (io(io::ErrorKind::BrokenPipe), "closed the connection"),
            (io(io::ErrorKind::HostUnreachable), "cannot be reached"),
            (
                (redis::ErrorKind::AuthenticationFailed, "no").into(),
                "refuses the login",
            ),
            (
                (redis::ErrorKind::UnexpectedReturnType, "no").into(),
                "correct its address",
            ),
            (answer("NOAUTH", ""), "refuses the login"),
            (answer("WRONGPASS", ""), "refuses the login"),
            (answer("NOPERM", ""), "ACL SETUSER"),
            (answer("LOADING", ""), "loading its data"),
            (answer("MISCONF", ""), "its disk"),
            (answer("MASTERDOWN", ""), "lost its primary"),
            (answer("BUSY", ""), "SCRIPT KILL"),
            (answer("DENIED", ""), "protected mode"),
            (
                answer("ERR", "max number of clients reached"),
                "raise maxclients",
            ),
            (answer("ERR", ""), "see the log"),
            (answer("swordfish", ""), "see the log"),
        ] {
            let outcome = server_error(error.clone()).outcome(NAME);
            let message = outcome.message();
            assert!(message.contains(words), "{error}: {message}");
            assert!(!message.contains("alice") && !message.contains("swordfish"));
            assert!(outcome.error().is_some());
        }
    }

    #[cfg(feature = "lag")]
    #[tokio::test]
    async fn a_lag_source_does_not_poll_a_command_that_panicked_again() {
        use std::panic::AssertUnwindSafe;
        use std::sync::atomic::{AtomicBool, Ordering};

        use futures_util::FutureExt;
        use health_lag::LagSource;

        const INFO: &str = "role:master\nconnected_slaves:0\nmaster_repl_offset:1\n\
            master_replid:0000000000000007";
        let is_first = AtomicBool::new(true);
        let connection = ConnectionSource(Source::Shared {
            send: Box::new(move |_| {
                let panics = is_first.swap(false, Ordering::Relaxed);
                Box::pin(async move {
                    assert!(!panics, "the client panics");
                    Ok(Value::BulkString(INFO.into()))
                })
            }),
            in_flight: InFlight::default(),
        });
        let source = crate::lag::RedisPrimary::new(connection);
        assert!(
            AssertUnwindSafe(source.poll())
                .catch_unwind()
                .await
                .is_err()
        );
        source.poll().await.unwrap();
    }

    #[test]
    fn urls_that_cannot_be_used_are_not_repeated() {
        for url in [
            "",
            "redis",
            "http://:swordfish@localhost/",
            "redis://:swordfish@localhost/zero",
            "redis://:swordfish@",
            "rediss://:swordfish@localhost/",
        ] {
            let refused = client(url).unwrap_err();
            let text = format!("{refused} {refused:?}");
            assert!(
                text.starts_with("redis: cannot use the URL; give "),
                "{text}"
            );
            assert!(!text.contains("swordfish"), "{text}");
        }
    }
}
