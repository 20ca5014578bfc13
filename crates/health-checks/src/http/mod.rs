//! Checks of HTTP servers and of certificates.
//!
//! | check | healthy if | every | timeout |
//! |---|---|---|---|
//! | [`HttpCheck`] | a URL answers as expected | 5 s | 5 s |
//! | [`CertificateCheck`] | a certificate is valid for long enough | 1 h | 10 s |
//!
//! As with the checks in `net`, each run opens a new connection, the system resolves names, and
//! proxies are not used.

mod address_guard;
mod certificate;
mod certificate_check;
mod chain;
mod exchange;
mod expectation;
mod failure;
mod http_check;
#[doc(hidden)]
pub mod integration;
mod redirect;
mod request;
mod stream;
mod tls;
mod tls_failure;
mod tls_verifier;
mod url;

pub use certificate_check::CertificateCheck;
pub use http_check::HttpCheck;
pub use tls::Tls;
/// The version of rustls that [`Tls::with_config`] takes.
pub use tokio_rustls::rustls;
