//! Checks of HTTP servers and of certificates.
//!
//! | check | healthy if | every | timeout |
//! |---|---|---|---|
//! | [`HttpCheck`] | a URL responds as expected | 5 s | 5 s |
//! | [`CertificateCheck`] | a certificate is valid for long enough | 1 h | 10 s |
//!
//! As with the checks in `net`, each run opens a new connection, the system resolves names, and
//! proxies are not used. To use a proxy, pass the service's client to [`HttpCheck::with_client`].

mod certificate;
mod certificate_check;
mod certificate_file;
mod chain;
#[doc(hidden)]
pub mod client;
mod connection_thread;
mod expectation;
mod handshake;
mod http_check;
mod redirect;
mod reported_status;
mod starttls;
mod tls_server;

pub use certificate_check::CertificateCheck;
pub use http_check::HttpCheck;
/// The reqwest version that [`HttpCheck::with_client`] takes.
#[doc(no_inline)]
pub use reqwest;
