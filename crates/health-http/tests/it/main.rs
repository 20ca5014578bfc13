//! The integration tests of health-http.

#[cfg(all(feature = "axum", feature = "prometheus", feature = "ui"))]
mod axum;
mod client;
mod service;
mod stack;
mod transport;
