//! The integration tests of health-http.

#[cfg(feature = "admin")]
mod admin;
#[cfg(all(feature = "axum", feature = "prometheus", feature = "ui"))]
mod axum;
#[allow(dead_code, reason = "shared with the tests of the server")]
mod client;
#[cfg(all(feature = "actix", feature = "axum"))]
mod encoded_names;
#[cfg(all(feature = "actix", feature = "axum"))]
mod frameworks;
#[cfg(all(feature = "actix", feature = "axum", feature = "prometheus"))]
mod probe_at;
mod service;
mod stack;
#[cfg(all(feature = "actix", feature = "axum"))]
mod trailing_slash;
