//! `mysql_async`: a pool of the service, or a connection of its own.

use std::io;
use std::net::SocketAddr;
use std::time::Instant;

use async_trait::async_trait;
use futures_util::FutureExt as _;
use health_checks::InvalidCheck;
use health_checks::server::{
    ErrorKind, IdleConnections, Resolver, ServerError, Stage, connect_to_any, timed,
    with_connection_kept_if, within,
};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, DriverError, Error, IoError, Opts, OptsBuilder, Pool};

use super::{ConnectionSource, Executor, Keep, ResultSet, TextRow, classify_code};
use crate::NAME;

impl From<Pool> for ConnectionSource {
    fn from(pool: Pool) -> Self {
        Self(Box::new(pool))
    }
}

impl From<Opts> for ConnectionSource {
    fn from(opts: Opts) -> Self {
        Self(Box::new(OwnConnection {
            opts,
            resolver: Resolver::default(),
            idle: IdleConnections::default(),
        }))
    }
}

impl ConnectionSource {
    /// A connection of its own, to `mysql://user:password@host:port/database` with the parameters that
    /// `mysql_async` knows.
    ///
    /// The connection is made in the first query and then kept. If the server has closed it, the
    /// next query makes a new one. Host names are resolved on a thread of its own, so that a name
    /// server that hangs blocks neither the runtime nor its shutdown. The addresses of a name are
    /// tried in order; a silent one delays the next by 250 ms.
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed. An unreachable server is not an error here.
    pub fn connect(url: &str) -> Result<Self, InvalidCheck> {
        // The client's error is discarded, because it may contain the password.
        let opts = Opts::from_url(url).map_err(|_| {
            InvalidCheck::new(
                NAME,
                "cannot use the URL; give mysql://user:password@host:port/database, and for TLS enable it in the crate `mysql_async`",
            )
        })?;
        Ok(opts.into())
    }
}

#[async_trait]
impl Executor for Pool {
    async fn query(
        &self,
        sql: &str,
        deadline: Instant,
        keep: Keep,
    ) -> Result<ResultSet, ServerError> {
        let connection = within(deadline, Stage::Pool, self.get_conn()).await?;
        let query = with_connection_kept_if(
            connection.map_err(server_error)?,
            close,
            async |connection: &mut Conn| send(connection, sql).await,
            keep,
        );
        within(deadline, Stage::Query, query).await?
    }
}

/// The first poll marks the connection as closed, so that its pool discards it.
fn close(connection: Conn) {
    connection.disconnect().now_or_never();
}

struct OwnConnection {
    opts: Opts,
    resolver: Resolver,
    idle: IdleConnections<Conn>,
}

#[async_trait]
impl Executor for OwnConnection {
    async fn query(
        &self,
        sql: &str,
        deadline: Instant,
        keep: Keep,
    ) -> Result<ResultSet, ServerError> {
        loop {
            let kept = self.idle.take();
            let is_reused = kept.is_some();
            let mut connection = match kept {
                Some(connection) => connection,
                None => within(deadline, Stage::Connect, self.connect()).await??,
            };
            let result = within(deadline, Stage::Query, send(&mut connection, sql)).await?;
            match result.as_ref().map_err(ServerError::kind) {
                Ok(_) | Err(ErrorKind::Locked | ErrorKind::Cancelled) => {
                    if keep(&result) {
                        self.idle.keep(connection);
                    }
                    return result;
                }
                // The server may have closed the connection since the last query.
                Err(_) if is_reused => {}
                Err(_) => return result,
            }
        }
    }
}

impl OwnConnection {
    async fn connect(&self) -> Result<Conn, ServerError> {
        let opts = self.resolved().await;
        let opts = opts.map_err(|error| ServerError::with_error(ErrorKind::Unreachable, error))?;
        let Some(addresses) = opts.resolved_ips() else {
            return Conn::new(opts).await.map_err(server_error);
        };
        connect_to_any(addresses, |address| {
            let opts = OptsBuilder::from_opts(opts.clone()).resolved_ips(Some(vec![*address]));
            async { Conn::new(opts).await.map_err(server_error) }
        })
        .await
    }

    /// The options with the addresses of the host. The client would look them up in tokio's blocking
    /// pool. TLS still verifies the name of the host.
    async fn resolved(&self) -> io::Result<Opts> {
        if self.opts.socket().is_some() || self.opts.resolved_ips().is_some() {
            return Ok(self.opts.clone());
        }
        // A URL has an IPv6 address in brackets.
        let host = self.opts.ip_or_hostname().trim_matches(['[', ']']);
        let addresses = self.resolver.addresses(host, self.opts.tcp_port()).await?;
        let addresses: Vec<_> = addresses.iter().map(SocketAddr::ip).collect();
        let opts = OptsBuilder::from_opts(self.opts.clone()).ip_or_hostname(host);
        Ok(opts.resolved_ips(Some(addresses)).into())
    }
}

async fn send(connection: &mut Conn, sql: &str) -> Result<ResultSet, ServerError> {
    let query = connection.query::<mysql_async::Row, _>(sql);
    let (rows, latency_ms) = timed(query).await.map_err(server_error)?;
    Ok(ResultSet {
        rows: rows.iter().map(row).collect(),
        latency_ms,
    })
}

fn row(row: &mysql_async::Row) -> TextRow {
    let names = row.columns_ref().iter().map(|column| column.name_str());
    let text = |index| row.get_opt(index)?.ok();
    TextRow(
        names
            .enumerate()
            .map(|(index, name)| (name.into_owned(), text(index)))
            .collect(),
    )
}

fn server_error(error: Error) -> ServerError {
    ServerError::with_error(classify(&error), error)
}

fn classify(error: &Error) -> ErrorKind {
    match error {
        Error::Server(error) => classify_code(error.code),
        Error::Io(IoError::Io(error)) => ErrorKind::from_io(error),
        // Other variants exist if the service enables TLS.
        #[allow(unreachable_patterns, reason = "the features of the service decide")]
        Error::Io(_) | Error::Driver(DriverError::NoClientSslFlagFromServer) => ErrorKind::Tls,
        Error::Driver(DriverError::ConnectionClosed) => ErrorKind::Ended,
        Error::Driver(DriverError::PoolDisconnected) => ErrorKind::PoolClosed,
        Error::Driver(
            DriverError::CantParseServerVersion { .. }
            | DriverError::PacketOutOfOrder
            | DriverError::UnexpectedPacket { .. },
        ) => ErrorKind::UnexpectedAnswer,
        _ => ErrorKind::Other,
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn urls() {
        for (url, is_valid) in [
            ("mysql://alice:sw0rdfish@db01:3307/shop", true),
            ("mysql://db01", true),
            ("mysql://alice:sw0rdfish@db01:port/shop", false),
            ("mysql://alice:sw0rdfish@db01/shop?sw0rdfish=1", false),
            (
                "mysql://alice:sw0rdfish@db01/shop?pool_min=sw0rdfish",
                false,
            ),
            ("postgres://alice:sw0rdfish@db01", false),
            ("sw0rdfish", false),
            ("", false),
        ] {
            let shown = match ConnectionSource::connect(url) {
                Ok(source) => {
                    assert!(is_valid, "{url}");
                    format!("{source:?}")
                }
                Err(error) => {
                    assert!(!is_valid, "{url}");
                    error.to_string()
                }
            };
            for private in ["sw0rdfish", "alice", "db01"] {
                assert!(!shown.contains(private), "{shown}");
            }
        }
    }

    #[tokio::test]
    async fn hosts_are_resolved() {
        let resolved = async |url: &str| {
            let own = OwnConnection {
                opts: Opts::from_url(url).unwrap(),
                resolver: Resolver::default(),
                idle: IdleConnections::default(),
            };
            own.resolved().await
        };
        for (url, host, port) in [
            (
                "mysql://alice:sw0rdfish@localhost:3307/shop",
                "localhost",
                3307,
            ),
            ("mysql://alice:sw0rdfish@[::1]/shop", "::1", 3306),
            ("mysql://alice:sw0rdfish@127.0.0.1/shop", "127.0.0.1", 3306),
        ] {
            let opts = resolved(url).await.unwrap();
            assert_eq!((opts.ip_or_hostname(), opts.tcp_port()), (host, port));
            let addresses = opts.resolved_ips().clone().unwrap();
            assert!(!addresses.is_empty() && addresses.iter().all(IpAddr::is_loopback));
            let login = (opts.user(), opts.pass(), opts.db_name());
            assert_eq!(login, (Some("alice"), Some("sw0rdfish"), Some("shop")));
        }
        assert!(resolved("mysql://db.invalid").await.is_err());
    }

    #[test]
    fn each_error_has_a_remedy_and_shows_nothing_private() {
        let server = |code| {
            Error::Server(mysql_async::ServerError {
                code,
                message: "alice at db01".to_owned(),
                state: String::new(),
            })
        };
        let io = |kind: io::ErrorKind| Error::Io(IoError::Io(kind.into()));
        for (error, words) in [
            (server(1045), "refuses the login"),
            (server(1049), "no such database"),
            (server(1146), "no such table"),
            (server(1040), "raise max_connections"),
            (server(1053), "shutting down"),
            (server(1927), "closed the connection"),
            (server(1969), "cancelled the query"),
            (server(1129), "flush-hosts"),
            (server(1142), "heartbeat table"),
            (server(1227), "SLAVE MONITOR"),
            (server(3159), "TLS"),
            (server(1064), "answers with error 1064"),
            (io(io::ErrorKind::ConnectionRefused), "start it"),
            (
                Error::Driver(DriverError::ConnectionClosed),
                "closed the connection",
            ),
            (
                Error::Driver(DriverError::PoolDisconnected),
                "the pool is closed",
            ),
            (
                Error::Driver(DriverError::PacketOutOfOrder),
                "correct its address",
            ),
            (Error::Driver(DriverError::PacketTooLarge), "see the log"),
            (Error::Other("alice at db01".into()), "see the log"),
        ] {
            let outcome = server_error(error).outcome(NAME);
            assert!(outcome.message().contains(words), "{outcome:?}");
            assert!(!outcome.message().contains("alice"), "{outcome:?}");
            assert!(outcome.error().is_some());
        }
    }
}
