//! Runs queries through an sqlx pool, and classifies their errors.
#![allow(clippy::duplicate_mod, reason = "one source for two versions of sqlx")]

#[cfg(feature = "sqlx08")]
pub mod v08;
#[cfg(feature = "sqlx")]
pub mod v09;
