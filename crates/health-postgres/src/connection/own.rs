//! Opens connections with `tokio-postgres`, to one of the hosts of an address.

use std::any::TypeId;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use health_checks::InvalidCheck;
use health_checks::server::{ErrorKind, QueryFuture, Resolver, ServerError, connect_to_any, timed};
use tokio::task::JoinSet;
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Client, Config, Error, NoTls, SimpleQueryMessage, Socket};

use super::client::{rows, server_error};
use super::dedicated::{Connect, DedicatedConnection, Session};
use super::{ConnectionSource, ResultSet, Target};
use crate::NAME;

impl ConnectionSource {
    /// A connection of its own without TLS, to `postgres://user:password@host:port/database` or
    /// `host=… user=… dbname=…`. Otherwise like [`connect_with`](Self::connect_with).
    ///
    /// # Errors
    ///
    /// Fails if the address is malformed or requires TLS.
    pub fn connect(address: &str) -> Result<Self, InvalidCheck> {
        Self::connect_with(parse(address)?, NoTls)
    }

    /// A connection of its own. `tls` is a connector such as `MakeRustlsConnect` of
    /// `tokio-postgres-rustls`. It is used as `sslmode` says: with `prefer`, the default, a server
    /// without TLS is queried without it.
    ///
    /// The connection is made in the first query and then kept. If the server has closed it, the
    /// next query makes a new one. The server sees
    /// it as `health-check` unless the configuration has an `application_name`. Host names are
    /// resolved on a thread of its own, so that a resolver that hangs blocks neither the runtime
    /// nor its shutdown.
    ///
    /// Several hosts, and several addresses of a host, are tried in order; a silent one delays the
    /// next by 250 ms. The first that accepts, and has the role that the check or lag source expects,
    /// is used.
    ///
    /// # Errors
    ///
    /// Fails if `config` has no host, or its hosts, addresses and ports differ in number.
    pub fn connect_with<T>(config: Config, tls: T) -> Result<Self, InvalidCheck>
    where
        T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
        T::Stream: Send,
        T::TlsConnect: Send,
        <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
    {
        let connector = Arc::new(HostConnector::new(config, tls)?);
        Ok(Self(Box::new(DedicatedConnection::new(connector))))
    }
}

/// Parses the address of a connection without TLS.
pub(crate) fn parse(address: &str) -> Result<Config, InvalidCheck> {
    // The client's error is discarded, because it may hold the password.
    let config: Config = address.parse().map_err(|_| {
            InvalidCheck::new(
                NAME,
                "cannot use the address; give postgres://user:password@host:port/database, or host=… user=… dbname=…",
            )
        })?;
    if config.get_ssl_mode() == SslMode::Require {
        return Err(InvalidCheck::new(
            NAME,
            "the address requires TLS; give a TLS connector to ConnectionSource::connect_with or PostgresStore::connect_with",
        ));
    }
    Ok(config)
}

pub(crate) struct HostConnector {
    /// Each host has a resolver, so that a lookup that hangs does not block the others.
    hosts: Vec<(Config, Resolver)>,
    /// Connects to one address.
    open: Box<dyn Fn(Config) -> QueryFuture<Result<Connection, Error>> + Send + Sync>,
}

impl HostConnector {
    pub(crate) fn new<T>(mut config: Config, tls: T) -> Result<Self, InvalidCheck>
    where
        T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
        T::Stream: Send,
        T::TlsConnect: Send,
        <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
    {
        if config.get_application_name().is_none() {
            config.application_name("health-check");
        }
        // The client skips TLS if the connector is `NoTls`, but `TlsObserver` hides that type.
        if TypeId::of::<T>() == TypeId::of::<NoTls>() && config.get_ssl_mode() == SslMode::Prefer {
            config.ssl_mode(SslMode::Disable);
        }
        let open = move |config: Config| -> QueryFuture<Result<Connection, Error>> {
            let is_used = Arc::new(AtomicBool::new(false));
            let tls = TlsObserver {
                tls: tls.clone(),
                is_used: is_used.clone(),
            };
            Box::pin(async move {
                let (client, connection) = config.connect(tls).await?;
                let mut task = JoinSet::new();
                task.spawn(connection);
                Ok(Connection {
                    client,
                    task,
                    uses_tls: is_used.load(Ordering::Relaxed),
                })
            })
        };
        let hosts = split_by_host(&config)?.into_iter();
        Ok(Self {
            hosts: hosts.map(|host| (host, Resolver::default())).collect(),
            open: Box::new(open),
        })
    }

    async fn connect_to_host(
        &self,
        (host, resolver): &(Config, Resolver),
        target: Target,
    ) -> Result<Connection, ServerError> {
        let addresses = resolve(host, resolver)
            .await
            .map_err(|error| ServerError::with_error(ErrorKind::Unreachable, error))?;
        let has_choice = self.hosts.len() > 1 || addresses.len() > 1;
        let target = if has_choice { target } else { Target::Any };
        connect_to_any(&addresses, |address| {
            self.connect_to_address(address, target)
        })
        .await
    }

    async fn connect_to_address(
        &self,
        address: &Config,
        target: Target,
    ) -> Result<Connection, ServerError> {
        let mut connection = (self.open)(address.clone()).await.map_err(server_error)?;
        if target != Target::Any {
            let response = connection.send(target.sql()).await;
            if target.is_missed(&response) {
                return Err(ServerError::new(target.mismatch()));
            }
            response?;
        }
        Ok(connection)
    }
}

#[async_trait]
impl Connect for HostConnector {
    async fn connect(&self, target: Target) -> Result<Box<dyn Session>, ServerError> {
        let connection = connect_to_any(&self.hosts, |host| self.connect_to_host(host, target));
        Ok(Box::new(connection.await?))
    }
}

/// One configuration for each address of the host. The client would resolve the name in the blocking
/// pool of the runtime, where each lookup that hangs occupies a thread.
async fn resolve(host: &Config, resolver: &Resolver) -> io::Result<Vec<Config>> {
    let ([Host::Tcp(name)], []) = (host.get_hosts(), host.get_hostaddrs()) else {
        return Ok(vec![host.clone()]);
    };
    let port = host.get_ports().first().copied().unwrap_or_default();
    let addresses = resolver.addresses(name, port).await?;
    let configs = addresses.iter().map(|address| {
        let mut config = host.clone();
        config.hostaddr(address.ip());
        config
    });
    Ok(configs.collect())
}

struct Connection {
    client: Client,
    /// Reads and writes for the client. It ends when this is dropped.
    task: JoinSet<Result<(), Error>>,
    uses_tls: bool,
}

#[async_trait]
impl Session for Connection {
    async fn send(&mut self, sql: &str) -> Result<ResultSet, ServerError> {
        let (messages, latency_ms) = timed(self.query(sql)).await.map_err(server_error)?;
        Ok(ResultSet {
            rows: rows(&messages),
            latency_ms,
            // What the connector of the service verifies is not known here.
            tls: Some(if self.uses_tls {
                "as configured"
            } else {
                "none"
            }),
        })
    }

    fn has_ended(&self) -> bool {
        self.client.is_closed()
    }
}

impl Connection {
    async fn query(&mut self, sql: &str) -> Result<Vec<SimpleQueryMessage>, Error> {
        match self.client.simple_query(sql).await {
            // Only the task knows why the connection has ended.
            Err(closed) if closed.is_closed() => match self.task.join_next().await {
                Some(Ok(Err(reason))) => Err(reason),
                _ => Err(closed),
            },
            answer => answer,
        }
    }
}

/// A connector that records whether TLS is used, which the client does not expose.
struct TlsObserver<T> {
    tls: T,
    is_used: Arc<AtomicBool>,
}

impl<T: MakeTlsConnect<Socket>> MakeTlsConnect<Socket> for TlsObserver<T> {
    type Stream = T::Stream;
    type TlsConnect = TlsObserver<T::TlsConnect>;
    type Error = T::Error;

    fn make_tls_connect(&mut self, domain: &str) -> Result<Self::TlsConnect, T::Error> {
        Ok(TlsObserver {
            tls: self.tls.make_tls_connect(domain)?,
            is_used: self.is_used.clone(),
        })
    }
}

impl<C: TlsConnect<Socket>> TlsConnect<Socket> for TlsObserver<C> {
    type Stream = C::Stream;
    type Error = C::Error;
    type Future = C::Future;

    fn connect(self, stream: Socket) -> Self::Future {
        self.is_used.store(true, Ordering::Relaxed);
        self.tls.connect(stream)
    }
}

/// Splits a configuration with several hosts, so that a name is resolved only when its host is tried.
fn split_by_host(config: &Config) -> Result<Vec<Config>, InvalidCheck> {
    let (hosts, addresses) = (config.get_hosts(), config.get_hostaddrs());
    let ports = config.get_ports();
    let count = hosts.len().max(addresses.len());
    let problem = if count == 0 {
        "no host to connect to; give a host, or the directory of a Unix socket"
    } else if !hosts.is_empty() && !addresses.is_empty() && hosts.len() != addresses.len() {
        "host and hostaddr differ in number; give one hostaddr for each host, or none"
    } else if ports.len() > 1 && ports.len() != count {
        "the ports and hosts differ in number; give one port for each host, or one for all"
    } else {
        let configs = (0..count).map(|index| {
            let mut one = without_hosts(config);
            match hosts.get(index) {
                Some(Host::Tcp(name)) => one.host(name),
                #[cfg(unix)]
                Some(Host::Unix(path)) => one.host_path(path),
                None => &mut one,
            };
            if let Some(address) = addresses.get(index) {
                one.hostaddr(*address);
            }
            if let Some(port) = ports.get(index).or(ports.first()) {
                one.port(*port);
            }
            one
        });
        return Ok(configs.collect());
    };
    Err(InvalidCheck::new(NAME, problem))
}

/// Copies everything but hosts, addresses and ports. `Config` can only add those.
fn without_hosts(config: &Config) -> Config {
    let mut copy = Config::new();
    if let Some(user) = config.get_user() {
        copy.user(user);
    }
    if let Some(password) = config.get_password() {
        copy.password(password);
    }
    if let Some(dbname) = config.get_dbname() {
        copy.dbname(dbname);
    }
    if let Some(options) = config.get_options() {
        copy.options(options);
    }
    if let Some(name) = config.get_application_name() {
        copy.application_name(name);
    }
    if let Some(timeout) = config.get_connect_timeout() {
        copy.connect_timeout(*timeout);
    }
    if let Some(timeout) = config.get_tcp_user_timeout() {
        copy.tcp_user_timeout(*timeout);
    }
    if let Some(interval) = config.get_keepalives_interval() {
        copy.keepalives_interval(interval);
    }
    if let Some(retries) = config.get_keepalives_retries() {
        copy.keepalives_retries(retries);
    }
    copy.ssl_mode(config.get_ssl_mode())
        .ssl_negotiation(config.get_ssl_negotiation())
        .keepalives(config.get_keepalives())
        .keepalives_idle(config.get_keepalives_idle())
        .target_session_attrs(config.get_target_session_attrs())
        .channel_binding(config.get_channel_binding())
        .load_balance_hosts(config.get_load_balance_hosts());
    copy
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(text: &str) -> Config {
        text.parse().unwrap()
    }

    #[test]
    fn addresses() {
        for (address, problem) in [
            ("postgres://alice:sw0rdfish@db01/shop", ""),
            ("postgresql://db01", ""),
            ("host=/run/postgresql user=alice", ""),
            ("hostaddr=127.0.0.1 password=sw0rdfish", ""),
            (
                "postgres://alice:sw0rdfish@db01:port/shop",
                "cannot use the address",
            ),
            (
                "postgres://alice:sw0rdfish@db01/shop?sw0rdfish=1",
                "cannot use the address",
            ),
            ("password=sw0rdfish sw0rdfish", "cannot use the address"),
            ("mysql://alice:sw0rdfish@db01", "cannot use the address"),
            ("user=alice password=sw0rdfish", "no host"),
            ("host=a,b hostaddr=::1", "hostaddr"),
            ("host=a,b,c port=1,2", "ports"),
            (
                "postgres://alice:sw0rdfish@db01/shop?sslmode=require",
                "connect_with",
            ),
        ] {
            let refused = match ConnectionSource::connect(address) {
                Ok(_) => String::new(),
                Err(error) => error.to_string(),
            };
            assert!(refused.contains(problem), "{address}: {refused}");
            assert_eq!(refused.is_empty(), problem.is_empty(), "{address}");
            assert!(!refused.contains("sw0rdfish"), "{refused}");
        }
    }

    #[test]
    fn each_host_keeps_its_options() {
        let options = "user=alice password=sw0rdfish dbname=shop options='-c x=y' \
            application_name=a sslmode=require sslnegotiation=direct connect_timeout=3 \
            tcp_user_timeout=4 keepalives=0 keepalives_idle=5 keepalives_interval=6 \
            keepalives_retries=7 target_session_attrs=read-write channel_binding=disable \
            load_balance_hosts=random";
        for (hosts, expected) in [
            ("host=db01", vec!["host=db01"]),
            ("hostaddr=::1 port=1", vec!["hostaddr=::1 port=1"]),
            (
                "host=db01,db02 hostaddr=::1,::2 port=1",
                vec![
                    "host=db01 hostaddr=::1 port=1",
                    "host=db02 hostaddr=::2 port=1",
                ],
            ),
            (
                "host=/run/a,db02 port=1,2",
                vec!["host=/run/a port=1", "host=db02 port=2"],
            ),
        ] {
            for options in ["", options] {
                let with_options = |hosts: &str| config(&format!("{hosts} {options}"));
                let split = split_by_host(&with_options(hosts)).unwrap();
                let expected: Vec<_> = expected.iter().map(|it| with_options(it)).collect();
                assert_eq!(split, expected, "{hosts} {options}");
            }
        }
    }
}
