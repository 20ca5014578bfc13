//! Serves commands for operators on a separate listener. The `health` command is its client.
//!
//! ```no_run
//! # fn example(health: &health_core::Health) -> Result<(), health_http::admin::AdminError> {
//! use health_http::admin::AdminServer;
//!
//! AdminServer::new(health, "/etc/shop/operators").serve("127.0.0.1:9090")?.detach();
//! # Ok(()) }
//! ```
//!
//! Every node has the `maintenance` command. Extensions add
//! [more](health_core::extension::Command).
//!
//! # Protocol
//!
//! A request is `POST /commands/NAME` with a bearer token, and a JSON object of at most 512 KiB as
//! the arguments. The response is 200 with the result, or `{"error": REASON}` with one of these
//! codes:
//!
//! | code | meaning |
//! |---|---|
//! | 400 | The arguments are invalid. |
//! | 401 | The token is missing or wrong. |
//! | 403 | The operator's role does not allow the command. |
//! | 404 | The node has no such command. |
//! | 408, 413 | The body arrived too slowly, or is too large. |
//! | 409 | The command was refused or has failed. |
//! | 429 | 32 commands are already running. |
//!
//! A command that requires more than the `viewer` role is recorded in the audit log before it acts,
//! and again with its result. It keeps running if the client disconnects. Every command is
//! cancelled after 4 minutes.
//!
//! The `health_admin_refused_tokens_total` metric counts the responses with 401. To keep a client
//! from flooding the log, only some of them are logged as warnings: the 1st, 10th, 100th and so on,
//! and any that comes at least 10 minutes after the last warning.

mod operators;
mod refusals;
mod service;

use std::convert::Infallible;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use health_core::integration::pem;
use health_core::integration::util::debug_as_sentence;
use health_core::{BoxError, Health};
use hyper::service::service_fn;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::CryptoProvider;

use crate::server::{
    Address, BindError, BoundListener, Limits, ServeError, Server, ServerHandle, ToAddress,
};
use operators::OperatorsFile;
use service::AdminService;

/// The error returned by [`AdminServer::serve`].
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// The operators file is unreadable or malformed.
    #[error("cannot use the operators file {path}: {problem}")]
    #[non_exhaustive]
    Operators {
        /// The path of the file.
        path: PathBuf,
        /// The first problem in the file. It never contains a token.
        problem: String,
    },
    /// The certificate or its key is invalid, or there is no crypto provider. It never contains
    /// the key.
    #[error("the admin service cannot use TLS: {0}")]
    Tls(BoxError),
    /// The address is reachable from the network, so tokens would cross it unencrypted.
    #[error(
        "the admin service needs TLS on {0}; add a certificate, or use loopback or a Unix socket"
    )]
    NeedsTls(Address),
    /// The address cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The server cannot start.
    #[error(transparent)]
    Serve(#[from] ServeError),
}

debug_as_sentence!(AdminError);

/// Configures and starts the [admin service](self).
///
/// Use it to let operators put a node into maintenance, or run the commands of a cluster.
#[must_use = "call `serve`"]
pub struct AdminServer {
    health: Health,
    operators: PathBuf,
    tls: Option<Result<ServerConfig, BoxError>>,
}

impl AdminServer {
    /// Creates a server that accepts the operators listed in the file at `operators`.
    ///
    /// Each line of the file is `NAME ROLE TOKEN`, and `#` starts a comment. The role is `viewer`,
    /// `operator` or `admin`. A token must have at least 16 bytes. The file is UTF-8, or UTF-16
    /// with a byte order mark.
    ///
    /// The file is read for each request, so a change applies immediately. A line that becomes
    /// malformed grants no access, and neither does a file that becomes unreadable. Both log a
    /// warning. So does a file that grants nothing because it is empty, or is a pipe or a device.
    pub fn new(health: &Health, operators: impl Into<PathBuf>) -> Self {
        Self {
            health: health.clone(),
            operators: operators.into(),
            tls: None,
        }
    }

    /// Serves HTTPS with a certificate chain and its private key, both in PEM.
    ///
    /// This is required unless the address is loopback or a Unix socket. It needs a crypto
    /// provider: enable the `ring` or `aws-lc-rs` feature, or install one for the process first.
    /// [`serve`](Self::serve) reports any problem.
    pub fn tls(mut self, chain: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Self {
        self.tls = Some(tls_config(chain.as_ref(), key.as_ref()));
        self
    }

    /// Binds `address`, and starts serving in the background on the current tokio runtime.
    ///
    /// The addresses and the connection limits are those of a
    /// [`HealthServer`](crate::HealthServer).
    ///
    /// # Errors
    ///
    /// Fails if the certificate, its key or the operators file is invalid, if the address cannot be
    /// bound, or outside a tokio runtime. Without [TLS](Self::tls), it also fails unless the
    /// address is loopback or a Unix socket.
    pub fn serve(self, address: impl ToAddress) -> Result<ServerHandle, AdminError> {
        let tls = self.tls.transpose().map_err(AdminError::Tls)?;
        let path = self.operators;
        let operators = OperatorsFile::open(&path).map_err(|problem| AdminError::Operators {
            path: operators::shown(&path).into(),
            problem,
        })?;
        let listener = BoundListener::bind(&address)?;
        if tls.is_none() && !listener.is_local() {
            return Err(AdminError::NeedsTls(listener.local_addr().clone()));
        }
        let service = Arc::new(AdminService::new(self.health, operators));
        let service = service_fn(move |request| {
            let service = Arc::clone(&service);
            async move { Ok::<_, Infallible>(service.respond(request).await) }
        });
        let mut server = Server::new(listener, service, Limits::default());
        server.transport.tls = tls.map(Arc::new);
        Ok(server.serve().map_err(ServeError)?)
    }
}

impl fmt::Debug for AdminServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminServer")
            .field("operators", &operators::shown(&self.operators))
            .finish_non_exhaustive()
    }
}

/// The crypto providers of this crate's features, in the order of preference.
const PROVIDERS: &[fn() -> CryptoProvider] = &[
    #[cfg(feature = "aws-lc-rs")]
    tokio_rustls::rustls::crypto::aws_lc_rs::default_provider,
    #[cfg(feature = "ring")]
    #[allow(deprecated, reason = "the user chose this provider")]
    tokio_rustls::rustls::crypto::ring::default_provider,
];

fn tls_config(chain: &[u8], key: &[u8]) -> Result<ServerConfig, BoxError> {
    let installed = CryptoProvider::get_default().cloned();
    let provider = installed
        .or_else(|| PROVIDERS.first().map(|create| create().into()))
        .ok_or("no crypto provider; enable the feature `ring` or `aws-lc-rs` of health-http")?;
    let chain = pem::certificates(chain, "the certificate chain")?;
    let key = pem::private_key(key, "the key")?;
    Ok(ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, key)?)
}
