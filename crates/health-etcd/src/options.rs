//! Finds out which TLS the service has set in the client's options.
//!
//! The options are private, so this module observes how the client prepares an endpoint with them.

use std::future::ready;

use etcd_client::{BalancedChannelBuilder, Channel, Client, ConnectOptions, Error};
use futures_util::FutureExt as _;
use http::Uri;
use http::uri::Scheme;
use tokio::sync::mpsc::{self, Sender};
use tokio::task::coop::unconstrained;
use tonic::transport::Endpoint;
use tonic::transport::channel::Change;
use tower::util::BoxCloneSyncService;

/// The TLS settings in a `ConnectOptions`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TlsOptions {
    Unset,
    /// From `with_tls`.
    Rustls,
    /// From `with_openssl_tls`.
    OpenSsl,
}

impl TlsOptions {
    /// Makes no connection, and needs no runtime.
    pub(crate) fn of(options: &ConnectOptions) -> Self {
        // The client refuses `http` with the options of rustls. It adds `https` to an endpoint
        // without a scheme if there are any TLS options.
        if scheme_for("http://etcd:2379", options).is_none() {
            Self::Rustls
        } else if scheme_for("etcd:2379", options) == Some(Scheme::HTTPS) {
            Self::OpenSsl
        } else {
            Self::Unset
        }
    }
}

/// The scheme with which the client would connect to `url`; `None` if it refuses the URL.
fn scheme_for(url: &str, options: &ConnectOptions) -> Option<Scheme> {
    let (sender, mut changes) = mpsc::channel(1);
    let connect =
        Client::connect_with_balanced_channel([url], Some(options.clone()), Unconnected(sender));
    // The first poll sends the endpoint, unless tokio makes the task yield.
    unconstrained(connect).now_or_never();

    match changes.try_recv().ok()? {
        Change::Insert(uri, _) => uri.scheme().cloned(),
        Change::Remove(_) => None,
    }
}

/// A channel that passes its endpoints on, and fails each request.
struct Unconnected(Sender<Change<Uri, Endpoint>>);

impl BalancedChannelBuilder for Unconnected {
    type Error = Error;

    fn balanced_channel(self, _: usize) -> Result<(Channel, Sender<Change<Uri, Endpoint>>), Error> {
        let service = tower::service_fn(|_| ready(Err("not connected".into())));
        Ok((Channel::Custom(BoxCloneSyncService::new(service)), self.0))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// OpenSSL's options exclude those of rustls, so `cargo xtask ci services` tests them.
    #[test]
    fn the_options_are_recognized_without_a_runtime() {
        let plain = ConnectOptions::new()
            .with_user("root", "secret")
            .with_timeout(Duration::from_secs(1));
        assert_eq!(TlsOptions::of(&plain), TlsOptions::Unset);

        let rustls = plain.with_tls(etcd_client::TlsOptions::new());
        assert_eq!(TlsOptions::of(&rustls), TlsOptions::Rustls);
    }
}
