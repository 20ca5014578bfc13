//! The admin service: commands for operators, on a separate listener.
//!
//! ```no_run
//! # fn example(health: &health_core::Health) -> Result<(), health_http::admin::AdminError> {
//! use health_http::admin::AdminServer;
//!
//! AdminServer::new(health, "/etc/shop/operators").serve("127.0.0.1:9090")?.detach();
//! # Ok(()) }
//! ```
//!
//! Every node has the command `maintenance`. Extensions add [more](health_core::extension::Command).
//!
//! # Protocol
//!
//! A request is `POST /commands/NAME` with a bearer token, and a JSON object of at most 512 KiB as the arguments.
//! The response is 200 with the result, or `{"error": REASON}` with 401 (token), 403 (role), 404 (no such command),
//! 400, 408 or 413 (body), 409 (refused or failed) or 429 (32 commands are running).
//!
//! A command that requires more than the role `viewer` is recorded in the audit log before it acts, and again with
//! its result. It keeps running if the client disconnects. Every command is cancelled after 4 minutes.
//!
//! The metric `health_admin_refused_tokens_total` counts the responses with 401. The 1st, 10th, 100th and so on is
//! logged as a warning, and otherwise one in 10 minutes.

mod operators;
mod refusals;
mod service;

use std::convert::Infallible;
use std::fmt::Display;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use health_core::{BoxError, Health};
use hyper::service::service_fn;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

use crate::server::{Address, BindError, Limits, Listener, Server, ServerHandle};
use operators::OperatorsFile;
use service::AdminService;

/// Why the admin service cannot start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// The operators file is unreadable or malformed. The message contains no token.
    #[error("the operators file {0}: {1}")]
    Operators(PathBuf, String),
    /// The certificate or its key is invalid, or there is no crypto provider.
    #[error("cannot use the certificate and key of the admin service: {0}")]
    Tls(BoxError),
    /// Tokens would cross the network in plain text.
    #[error(
        "the admin service needs TLS on {0}; add a certificate, or use loopback or a Unix socket"
    )]
    NeedsTls(Address),
    /// The address cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The server cannot start.
    #[error("cannot start the admin service: {0}")]
    Serve(io::Error),
}

/// The options of the [admin service](self).
#[derive(Debug)]
#[must_use = "call `serve`"]
pub struct AdminServer {
    health: Health,
    operators: PathBuf,
    tls: Option<Arc<ServerConfig>>,
}

impl AdminServer {
    /// A server for the operators in a file with lines of `NAME ROLE TOKEN`. `#` starts a comment. A token has
    /// at least 16 bytes.
    ///
    /// The file is read for each request, so a change applies at once. A line that becomes malformed grants nothing,
    /// and neither does a file that becomes unreadable; both log a warning.
    pub fn new(health: &Health, operators: impl Into<PathBuf>) -> Self {
        Self {
            health: health.clone(),
            operators: operators.into(),
            tls: None,
        }
    }

    /// Serves HTTPS with a certificate chain and its private key, both in PEM.
    ///
    /// # Errors
    ///
    /// One of them is malformed, or they do not match. Or there is no crypto provider: the process has installed
    /// none, and neither of the features `ring` and `aws-lc-rs` is enabled.
    pub fn tls(mut self, chain: &[u8], key: &[u8]) -> Result<Self, AdminError> {
        self.tls = Some(Arc::new(tls_config(chain, key).map_err(AdminError::Tls)?));
        Ok(self)
    }

    /// Listens on `address`, and serves on the caller's runtime with the limits of a [`HealthServer`](crate::HealthServer).
    ///
    /// # Errors
    ///
    /// The operators file is invalid, or the address cannot be bound. Without [TLS](Self::tls), the address must be
    /// loopback or a Unix socket.
    pub fn serve(self, address: impl Display) -> Result<ServerHandle, AdminError> {
        let operators = OperatorsFile::open(&self.operators)
            .map_err(|problem| AdminError::Operators(self.operators, problem))?;
        let listener = Listener::bind(&address.to_string())?;
        if self.tls.is_none() && !listener.is_local() {
            return Err(AdminError::NeedsTls(listener.local_addr().clone()));
        }
        let service = Arc::new(AdminService::new(self.health, operators));
        let service = service_fn(move |request| {
            let service = Arc::clone(&service);
            async move { Ok::<_, Infallible>(service.respond(request).await) }
        });
        let mut server = Server::new(listener, service, Limits::default());
        server.transport.tls = self.tls;
        server.serve().map_err(AdminError::Serve)
    }
}

/// The crypto providers of this crate's features, in the order of preference.
const PROVIDERS: &[fn() -> CryptoProvider] = &[
    #[cfg(feature = "aws-lc-rs")]
    tokio_rustls::rustls::crypto::aws_lc_rs::default_provider,
    #[cfg(feature = "ring")]
    tokio_rustls::rustls::crypto::ring::default_provider,
];

fn tls_config(chain: &[u8], key: &[u8]) -> Result<ServerConfig, BoxError> {
    let installed = CryptoProvider::get_default().cloned();
    let provider = installed
        .or_else(|| PROVIDERS.first().map(|create| create().into()))
        .ok_or("no crypto provider; enable the feature `ring` or `aws-lc-rs` of health-http")?;
    let chain = CertificateDer::pem_slice_iter(chain).collect::<Result<_, _>>()?;
    Ok(ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_slice(key)?)?)
}
