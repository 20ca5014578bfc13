//! The client of the service, or a dedicated client.

use std::collections::HashMap;
use std::fmt;
use std::mem::DropGuard;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use etcd_client::{Client, ConnectOptions, Error, GetOptions, GetResponse};
use health_checks::InvalidSettings;
use health_core::integration::util::lock;
use tokio::sync::OnceCell;

use crate::channel::{Connector, HostResolver, Transport};
use crate::endpoints::{Address, Endpoints, invalid};
use crate::error::{is_broken, is_stale_token};
use crate::hedge::{Hedge, MAX_ATTEMPTS};
use crate::options::TlsOptions;

/// The way in which a check or a store reaches etcd. The service's `etcd_client::Client` converts
/// into one, and its timeouts then apply as well.
///
/// So that one bad etcd member does not cause an outage, a request is sent again if the member
/// fails, is a learner, or does not respond within 100 ms (or twice the usual latency, if that is
/// longer). There are at most 12 attempts. An expired authentication token is renewed.
///
/// - [`connect`](Self::connect) keeps at most one connection to each endpoint, and keeps using a
///   member for as long as it responds. List every member as an endpoint. With a single endpoint, a
///   request is not sent again in this way, and after a failure the next request opens a new
///   connection.
/// - The service's client picks a random member for each attempt, so a frozen member keeps delaying
///   requests.
///
/// If the compiler reports that the client does not convert, the service uses another version of
/// `etcd-client` than `health-etcd`: `cargo tree --duplicates` lists both.
pub struct ConnectionSource {
    source: Source,
    hedge: Hedge,
}

enum Source {
    /// The client of the service. It reconnects by itself.
    Shared(Box<Client>),
    /// Dedicated clients.
    Dedicated(Box<Members>),
}

/// The members of the cluster.
struct Members {
    /// Never empty.
    endpoints: Vec<Endpoint>,
    /// The endpoint that a call tries first, modulo their number. It only grows, so calls that
    /// fail together advance it once, and a late failure cannot set it back.
    cursor: AtomicUsize,
}

struct Endpoint {
    address: Address,
    /// Shared by the endpoints of a host.
    resolver: Arc<HostResolver>,
    transport: Transport,
    options: ConnectOptions,
    client: Mutex<Arc<OnceCell<Client>>>,
}

/// Omits the options, which may contain a password.
impl fmt::Debug for ConnectionSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectionSource").finish_non_exhaustive()
    }
}

impl From<Client> for ConnectionSource {
    fn from(client: Client) -> Self {
        Self {
            source: Source::Shared(Box::new(client)),
            hedge: Hedge::default(),
        }
    }
}

impl ConnectionSource {
    /// Creates a source with a dedicated client for `[http[s]://][user:password@]host:port`, or for
    /// several endpoints separated by commas. The first request connects. Write special characters
    /// in a password as `%XX`. As in `etcdctl`, credentials are ignored while etcd's authentication
    /// is disabled.
    ///
    /// `https://` uses TLS, and verifies the server against the system's root certificates.
    /// Endpoints without a scheme use TLS if another one does, or if there are parameters. The
    /// parameters follow the last endpoint, and apply to all. Like `etcdctl`'s flags, they name PEM
    /// files, which are read once:
    ///
    /// | parameter | file |
    /// |---|---|
    /// | `cacert` | the root certificates to trust instead of the system's |
    /// | `cert`, `key` | the client certificate and its private key |
    ///
    /// # Errors
    ///
    /// Fails if an endpoint is malformed, or a file cannot be used. TLS also fails without a crypto
    /// provider: enable the `ring` or `aws-lc-rs` feature, or install a provider for the process.
    /// An unreachable server is not an error here.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// let source = health_etcd::ConnectionSource::connect(
    ///     "https://etcd-1:2379,https://etcd-2:2379?cacert=/tls/ca.crt&cert=/tls/tls.crt&key=/tls/tls.key",
    /// )?;
    /// # Ok::<(), health_etcd::InvalidSettings>(())
    /// ```
    pub fn connect(endpoints: &str) -> Result<Self, InvalidSettings> {
        Self::connect_with(endpoints, |options| options)
    }

    /// Creates a source like [`connect`](Self::connect), and lets `configure` change the options of
    /// each endpoint. Use it for settings that a URL cannot express.
    ///
    /// Credentials in the endpoints replace those in the options. `with_tls` replaces the TLS
    /// settings of the endpoints.
    ///
    /// # Errors
    ///
    /// Fails as [`connect`](Self::connect) does, and if `configure` calls `with_openssl_tls`. For
    /// OpenSSL, pass the service's client instead.
    ///
    /// # Examples
    ///
    /// ```
    /// use health_etcd::ConnectionSource;
    ///
    /// # let password = "secret";
    /// let source = ConnectionSource::connect_with("https://etcd:2379", |options| {
    ///     options.with_user("health", password)
    /// })?;
    /// # Ok::<(), health_etcd::InvalidSettings>(())
    /// ```
    pub fn connect_with(
        endpoints: &str,
        configure: impl Fn(ConnectOptions) -> ConnectOptions,
    ) -> Result<Self, InvalidSettings> {
        let endpoints = Endpoints::parse(endpoints)?;
        let mut resolvers = HashMap::new();
        let mut members = Members {
            endpoints: Vec::new(),
            cursor: AtomicUsize::new(0),
        };
        for address in &endpoints.addresses {
            let resolver = resolvers.entry(address.authority.host().to_owned());
            let mut options = configure(ConnectOptions::new());
            if let Some(login) = endpoints.credentials.clone() {
                options = options.with_user(login.user, login.password.unwrap_or_default());
            }
            let transport = match TlsOptions::of(&options) {
                TlsOptions::Unset => endpoints
                    .tls(address)
                    .map_or(Transport::Plain, Transport::OwnTls),
                TlsOptions::Rustls => Transport::ClientTls,
                TlsOptions::OpenSsl => {
                    return Err(invalid(
                        "cannot use `with_openssl_tls`; pass the service's client instead",
                    ));
                }
            };
            members.endpoints.push(Endpoint {
                address: address.clone(),
                resolver: Arc::clone(resolver.or_default()),
                transport,
                options,
                client: Mutex::default(),
            });
        }
        Ok(Self {
            source: Source::Dedicated(Box::new(members)),
            hedge: Hedge::default(),
        })
    }

    /// Reads `key`, as a [`call`](Self::call).
    pub(crate) async fn get(&self, key: &str, options: &GetOptions) -> Result<GetResponse, Error> {
        self.call(|client| async move { client.kv_client().get(key, Some(options.clone())).await })
            .await
    }

    /// Sends `request` until a member responds. It may run several times, also concurrently. The
    /// caller sets the timeout. Cancel safe.
    pub(crate) async fn call<T, F>(&self, request: impl Fn(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        match &self.source {
            Source::Shared(client) => {
                let attempts = self
                    .hedge
                    .run(MAX_ATTEMPTS, |_| Box::pin(send(client, &request)));
                let (result, _) = attempts.await;
                result
            }
            Source::Dedicated(members) => {
                let first = members.cursor.load(Ordering::Relaxed);
                // The cursor also advances if the call is dropped.
                let mut guard = DropGuard::new(None, |winner| members.advance(first, winner));
                let limit = if members.endpoints.len() == 1 {
                    1
                } else {
                    MAX_ATTEMPTS
                };
                let attempts = self.hedge.run(limit, |number| {
                    Box::pin(members.endpoint(first + number).send(&request))
                });
                let (result, winner) = attempts.await;
                *guard = winner;
                drop(guard);
                result
            }
        }
    }
}

impl Members {
    #[allow(clippy::indexing_slicing, reason = "the index is below the length")]
    fn endpoint(&self, cursor: usize) -> &Endpoint {
        &self.endpoints[cursor % self.endpoints.len()]
    }

    /// Advances the cursor after a call that began at `first`. `winner` is the attempt that got the
    /// response.
    fn advance(&self, first: usize, winner: Option<usize>) {
        let steps = winner.map_or(1, |attempt| attempt % self.endpoints.len());
        if steps > 0 && self.cursor.fetch_max(first + steps, Ordering::Relaxed) == first {
            self.endpoint(first).disconnect();
        }
    }
}

impl Endpoint {
    async fn connect(&self) -> Result<Client, Error> {
        let url = match self.transport {
            // Our connector does the handshake, so the client must not.
            Transport::OwnTls(_) => format!("http://{}", self.address.authority),
            Transport::Plain | Transport::ClientTls => self.address.url(),
        };
        let connector = Connector {
            resolver: self.resolver.clone(),
            transport: self.transport.clone(),
        };
        Client::connect_with_balanced_channel([url], Some(self.options.clone()), connector).await
    }

    async fn send<T, F>(&self, request: &impl Fn(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let kept = lock(&self.client).clone();
        if let Some(client) = kept.get() {
            match send(client, request).await {
                // The server may have closed an idle connection.
                Err(error) if is_broken(&error) => self.disconnect(),
                result => return result,
            }
        }
        let cell = lock(&self.client).clone();
        let client = cell.get_or_try_init(|| self.connect()).await?;
        send(client, request).await
    }

    /// Closes the connection once its calls have ended. Another call's login continues.
    fn disconnect(&self) {
        let mut client = lock(&self.client);
        if client.initialized() {
            *client = Arc::default();
        }
    }
}

/// Sends `request`, and repeats it with a new token if the server rejects the old one.
async fn send<T, F>(client: &Client, request: &impl Fn(Client) -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    match request(client.clone()).await {
        Err(error) if is_stale_token(&error) => {}
        result => return result,
    }
    client.refresh_token().await?;
    request(client.clone()).await
}
