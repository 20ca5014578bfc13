//! Opens dedicated connections, with TLS if the URL says so.
//!
//! The `redis` crate's TLS features stay off. They would switch the service's own connections from
//! `native-tls` to rustls, and they panic in a program that is built with two crypto providers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use health_checks::InvalidSettings;
use health_checks::tls::Tls;
use health_connection::{ErrorKind, Resolver, ServerError, connect_to_any, describe_parameter};
use health_core::integration::login;
use health_core::integration::text::trim;
use redis::aio::{MultiplexedConnection, PubSub};
use redis::io::AsyncDNSResolver;
use redis::{
    AsyncConnectionConfig, Client, ConnectionAddr, ConnectionInfo, IntoConnectionInfo, RedisFuture,
    Value,
};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_util::task::AbortOnDropHandle;

use crate::NAME;
use crate::error::server_error;

const EXPECTED: &str =
    "expected redis://[[user]:password@]host[:port][/database], or rediss://…[#insecure] for TLS";

/// The host and port of a server.
pub(crate) type Node = (String, u16);

/// How to connect to a server, and to the other nodes of its cluster.
pub(crate) struct Connector {
    info: ConnectionInfo,
    /// `None` also for a client of the service, which has its own TLS settings.
    tls: Option<ClientConfig>,
    resolver: Resolver,
}

pub(crate) struct Connection {
    pub(crate) commands: MultiplexedConnection,
    /// The response to the login's `PING`, its latency and when it arrived, until the first command
    /// is sent.
    pub(crate) login_ping: Option<((Value, f64), Instant)>,
    /// Drives a TLS connection, and closes it when dropped.
    _driver: Option<AbortOnDropHandle<()>>,
}

impl From<Client> for Connector {
    fn from(client: Client) -> Self {
        Self {
            info: client.get_connection_info().clone(),
            tls: None,
            resolver: Resolver::default(),
        }
    }
}

impl Connector {
    /// The error does not repeat the URL, which may contain a password.
    pub(crate) fn parse(text: &str, tls: Option<Tls>) -> Result<Self, InvalidSettings> {
        let text = trim(text);
        let mut url = redis::parse_redis_url(text).ok_or_else(invalid_url)?;
        if url.has_host() && login::is_ambiguous(text) {
            return Err(InvalidSettings::new(NAME, login::AMBIGUOUS));
        }

        let is_tls = matches!(url.scheme(), "rediss" | "valkeys");
        if let Some((name, _)) = url
            .query_pairs()
            .find(|(name, value)| is_refused(name, value, is_tls))
        {
            let problem = format!(
                "cannot use {} of the URL; {EXPECTED}",
                describe_parameter(&name)
            );
            return Err(InvalidSettings::new(NAME, problem));
        }

        let tls = match (is_tls, url.fragment(), tls) {
            (false, _, None) => None,
            (true, None, tls) => Some(tls.unwrap_or_default()),
            (true, Some("insecure"), None) => Some(Tls::not_verified()),
            (true, Some(_), None) => return Err(invalid_url()),
            (_, _, Some(_)) => {
                let problem = "TLS settings need a rediss:// URL without #insecure";
                return Err(InvalidSettings::new(NAME, problem));
            }
        };

        if is_tls {
            url.set_scheme("redis").map_err(|()| invalid_url())?;
        }
        let info = url.into_connection_info().map_err(|_| invalid_url())?;
        Ok(Self {
            info,
            tls: tls.map(|tls| tls.client_config()).transpose()?,
            resolver: Resolver::default(),
        })
    }

    /// The server of the URL; `None` for a Unix socket.
    pub(crate) fn server(&self) -> Option<Node> {
        match self.info.addr() {
            ConnectionAddr::Tcp(host, port) | ConnectionAddr::TcpTls { host, port, .. } => {
                Some((host.clone(), *port))
            }
            _ => None,
        }
    }

    /// Connects to `node`, or else to the server of the URL.
    ///
    /// Uses the first address that completes the handshake. The client itself would choose a frozen
    /// server that accepts TCP, and its lookups could hang in tokio's blocking pool.
    pub(crate) async fn connect(&self, node: Option<&Node>) -> Result<Connection, ServerError> {
        let Some((host, port)) = &node.cloned().or_else(|| self.server()) else {
            return self
                .connect_through_client(node, config_without_timeouts())
                .await;
        };

        let addresses = self.resolver.addresses(host, *port).await?;
        connect_to_any(&addresses, |&address| async move {
            let Some(tls) = &self.tls else {
                let config = config_without_timeouts().set_dns_resolver(FixedAddress(address));
                return self.connect_through_client(node, config).await;
            };

            // A resumed session would hide an expired certificate from each renewal.
            let mut tls = tls.clone();
            tls.resumption = Resumption::disabled();

            let stream = match (handshake(&tls, address, host).await, self.server()) {
                // Managed clusters announce IP addresses, but have a certificate for the name in
                // the URL.
                (Err(_), Some((name, _))) if name != *host => handshake(&tls, address, &name).await,
                (stream, _) => stream,
            };

            let settings = self.info.redis_settings();
            let config = config_without_timeouts();
            let opened = MultiplexedConnection::new_with_config(settings, stream?, config);
            let (commands, driver) = opened.await.map_err(server_error)?;
            #[allow(clippy::disallowed_methods, reason = "the handle aborts the task")]
            let driver = AbortOnDropHandle::new(tokio::spawn(driver));
            Ok(Connection {
                commands,
                login_ping: None,
                _driver: Some(driver),
            })
        })
        .await
    }

    /// Lets the `redis` crate open and drive the connection.
    async fn connect_through_client(
        &self,
        node: Option<&Node>,
        config: AsyncConnectionConfig,
    ) -> Result<Connection, ServerError> {
        let client = self.client(node)?;
        let commands = client.get_multiplexed_async_connection_with_config(&config);
        Ok(Connection {
            commands: commands.await.map_err(server_error)?,
            login_ping: None,
            _driver: None,
        })
    }

    /// Opens a connection for subscriptions. A connector from a URL resumes TLS sessions here, so
    /// that an expired certificate does not at once fail a check that subscribes in each run.
    pub(crate) async fn subscriber(&self) -> Result<PubSub, ServerError> {
        let Some((host, port)) = &self.server() else {
            return self.subscriber_through_client(None).await;
        };

        let addresses = self.resolver.addresses(host, *port).await?;
        if let ConnectionAddr::TcpTls { .. } = self.info.addr() {
            // The service's client needs the name to verify the certificate, and resolves it again.
            return self.subscriber_through_client(None).await;
        }

        connect_to_any(&addresses, |&address| async move {
            let Some(tls) = &self.tls else {
                let node = (address.ip().to_string(), *port);
                return self.subscriber_through_client(Some(&node)).await;
            };
            let stream = handshake(tls, address, host).await?;
            let opened = PubSub::new(self.info.redis_settings(), stream);
            opened.await.map_err(server_error)
        })
        .await
    }

    async fn subscriber_through_client(&self, node: Option<&Node>) -> Result<PubSub, ServerError> {
        let client = self.client(node)?;
        client.get_async_pubsub().await.map_err(server_error)
    }

    /// A client with these settings, for `node` if there is one.
    fn client(&self, node: Option<&Node>) -> Result<Client, ServerError> {
        let mut address = self.info.addr().clone();
        match (&mut address, node.cloned()) {
            (_, None) => {}
            (ConnectionAddr::TcpTls { host, port, .. }, Some(node)) => (*host, *port) = node,
            (_, Some((host, port))) => address = ConnectionAddr::Tcp(host, port),
        }
        Client::open(self.info.clone().set_addr(address)).map_err(server_error)
    }
}

fn invalid_url() -> InvalidSettings {
    InvalidSettings::new(NAME, format!("cannot use the URL; {EXPECTED}"))
}

/// Whether a parameter makes the URL invalid. `is_tls` is whether the URL's scheme uses TLS.
fn is_refused(name: &str, value: &str, is_tls: bool) -> bool {
    if name == "protocol" {
        return !matches!(value, "2" | "resp2" | "3" | "resp3");
    }
    // The client would ignore a parameter such as `ssl=true`, and send the password in plain text.
    let name = name.to_lowercase();
    !is_tls && (name.contains("ssl") || name.contains("tls"))
}

/// A configuration without the client's own timeouts, because the caller has a deadline.
fn config_without_timeouts() -> AsyncConnectionConfig {
    AsyncConnectionConfig::new()
        .set_connection_timeout(None)
        .set_response_timeout(None)
}

async fn handshake(
    tls: &ClientConfig,
    address: SocketAddr,
    host: &str,
) -> Result<TlsStream<TcpStream>, ServerError> {
    let name = ServerName::try_from(host.to_owned())
        .map_err(|error| ServerError::new(ErrorKind::Tls).quoting(error))?;
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let connector = TlsConnector::from(Arc::new(tls.clone()));
    let stream = connector.connect(name, stream).await;
    // A server at its limit of clients closes the connection before the handshake.
    stream.map_err(|error| match ErrorKind::from_io(&error) {
        ErrorKind::Ended => error.into(),
        _ => ServerError::new(ErrorKind::Tls).quoting(error),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_decides_on_tls() {
        for (url, is_tls) in [
            ("redis://cache", false),
            ("redis+unix:///run/redis.sock", false),
            ("rediss://cache/1#insecure", true),
            ("REDISS://cache#insecure", true),
            ("valkeys://cache#insecure", true),
        ] {
            let connector = Connector::parse(url, None).unwrap();
            assert_eq!(connector.tls.is_some(), is_tls, "{url}");
            // The URL would silently disable these settings.
            assert!(Connector::parse(url, Some(Tls::default())).is_err());
        }
    }

    #[test]
    fn a_refused_parameter_is_named() {
        for name in ["ssl", "protocol"] {
            let url = format!("redis://:swordfish@localhost?{name}=swordfish");
            let text = Connector::parse(&url, None).err().unwrap().to_string();
            assert!(
                text.contains(&format!("`{name}`")) && !text.contains("swordfish"),
                "{text}"
            );
        }
    }

    #[test]
    fn urls_that_cannot_be_used_are_not_repeated() {
        for url in [
            "",
            "redis",
            "http://:swordfish@localhost/",
            "redis://:swordfish@localhost/zero",
            "redis://:swordfish@",
            "rediss://:swordfish@localhost/#secure",
        ] {
            let refused = Connector::parse(url, None).err().unwrap();
            let text = format!("{refused} {refused:?}");
            assert!(text.starts_with("redis: cannot use the URL"), "{text}");
            assert!(!text.contains("swordfish"), "{text}");
        }
    }
}
