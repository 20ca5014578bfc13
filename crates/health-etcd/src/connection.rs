//! The client of the service, or a client of our own.

use std::fmt;

use etcd_client::{Client, ConnectOptions, Error};
use health_checks::InvalidCheck;
use health_checks::server::IdleConnections;

use crate::channel::Resolvers;
use crate::endpoints::Endpoints;
use crate::error::needs_new_client;

/// The client that a check or a store uses. An `etcd_client::Client` of the service converts into one; its
/// timeouts apply as well.
///
/// If the compiler reports that it does not convert, the service uses another version of `etcd-client` than
/// `health-etcd`: `cargo tree --duplicates` lists both.
pub struct ConnectionSource(Source);

enum Source {
    /// The client of the service. It reconnects by itself.
    Shared(Box<Client>),
    /// A client of our own, which is kept for the next call.
    Owned {
        connector: Box<Connector>,
        idle: IdleConnections<Client>,
    },
}

/// The cluster, and how to connect to it.
struct Connector {
    urls: Vec<String>,
    options: ConnectOptions,
    resolvers: Resolvers,
}

/// Omits the options, which may contain a password.
impl fmt::Debug for ConnectionSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectionSource").finish_non_exhaustive()
    }
}

impl From<Client> for ConnectionSource {
    fn from(client: Client) -> Self {
        Self(Source::Shared(Box::new(client)))
    }
}

impl ConnectionSource {
    /// A client of its own, to `[http[s]://][user:password@]host:port`, or to any of several endpoints
    /// separated by commas. Special characters in a password are written as `%XX`.
    pub fn connect(endpoints: &str) -> Result<Self, InvalidCheck> {
        Self::connect_with(endpoints, ConnectOptions::new())
    }

    /// Like [`connect`](Self::connect), with options such as TLS. Credentials in the endpoints
    /// replace those in the options.
    pub fn connect_with(endpoints: &str, options: ConnectOptions) -> Result<Self, InvalidCheck> {
        let endpoints = Endpoints::parse(endpoints)?;
        let options = match endpoints.credentials {
            Some(login) => options.with_user(login.user, login.password.unwrap_or_default()),
            None => options,
        };
        Ok(Self(Source::Owned {
            connector: Box::new(Connector {
                urls: endpoints.urls,
                options,
                resolvers: Resolvers::new(endpoints.hosts),
            }),
            idle: IdleConnections::default(),
        }))
    }

    /// Runs `work` with a client, which is kept if `work` succeeds.
    ///
    /// The server may have closed the connection of a kept client, or dropped its token. Then `work`
    /// runs again with a new one.
    pub(crate) async fn call<T, F>(&self, work: impl Fn(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        match &self.0 {
            Source::Shared(client) => work(Client::clone(client)).await,
            Source::Owned { connector, idle } => {
                if let Some(client) = idle.take() {
                    match work(client.clone()).await {
                        Err(error) if needs_new_client(&error) => {}
                        result => return keep_if_ok(idle, client, result),
                    }
                }
                let client = connector.connect().await?;
                let result = work(client.clone()).await;
                keep_if_ok(idle, client, result)
            }
        }
    }

    /// Runs `work` once, because the server may have carried it out before the connection failed.
    #[cfg(feature = "cluster")]
    pub(crate) async fn call_once<T, F>(&self, work: impl FnOnce(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        match &self.0 {
            Source::Shared(client) => work(Client::clone(client)).await,
            Source::Owned { connector, idle } => {
                let client = match idle.take() {
                    Some(client) => client,
                    None => connector.connect().await?,
                };
                let result = work(client.clone()).await;
                keep_if_ok(idle, client, result)
            }
        }
    }
}

impl Connector {
    async fn connect(&self) -> Result<Client, Error> {
        let (options, resolvers) = (Some(self.options.clone()), self.resolvers.clone());
        Client::connect_with_balanced_channel(&self.urls, options, resolvers).await
    }
}

fn keep_if_ok<T>(
    idle: &IdleConnections<Client>,
    client: Client,
    result: Result<T, Error>,
) -> Result<T, Error> {
    if result.is_ok() {
        idle.keep(client);
    }
    result
}
