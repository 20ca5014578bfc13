//! A health check for SQLite database files, and a store for `health-cluster`.
//!
//! ```
//! # fn register(health: &health_core::Health) -> Result<(), health_core::Error> {
//! use health_core::CheckExt;
//! use health_sqlite::SqliteCheck;
//!
//! health.register(SqliteCheck::new("/var/lib/shop/shop.db").critical())
//! # }
//! ```
//!
//! The `cluster` feature adds `SqliteStore`, through which processes on one machine can elect a
//! leader. The store needs a separate file, not the service's database.
//!
//! `bundled` compiles SQLite into the program. Without it, the service's sqlx features select the
//! library, or else the system's is linked. The store needs SQLite 3.35.
//!
//! Each connection accesses its file on a separate thread, so a disk that hangs does not block the
//! runtime.
//!
//! Cargo allows only one version of `libsqlite3-sys`. This crate accepts the same versions as sqlx
//! 0.9, which covers sqlx 0.8, diesel, and `rusqlite` 0.32 to 0.43. With any other version, write
//! the check yourself with `blocking_fn`.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod check;
mod connections;
mod error;
#[cfg(feature = "cluster")]
mod file_system;
mod locks;
mod path;
mod search;
#[cfg(feature = "cluster")]
mod store;
mod writer;

pub use check::SqliteCheck;
#[cfg(feature = "cluster")]
pub use store::SqliteStore;

/// The name of the check, and of the database in messages.
const NAME: &str = "sqlite";
