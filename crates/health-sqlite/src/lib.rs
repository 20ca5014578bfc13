//! SQLite: a health check of a database file, and the store of a cluster on one machine.
//!
//! ```
//! # fn register(health: &health_core::Health) -> Result<(), health_core::Error> {
//! use health_core::CheckExt;
//! use health_sqlite::SqliteCheck;
//!
//! health.register(SqliteCheck::new("/var/lib/shop/shop.db").expect_writable().critical())
//! # }
//! ```
//!
//! The store is `SqliteStore`, behind the feature `cluster`.
//!
//! Files are read and written on threads of `sqlx`, one for each connection, so a disk that hangs
//! does not block the runtime. SQLite itself is compiled with this crate. If the service also uses
//! `rusqlite`, both must depend on the same version of `libsqlite3-sys`.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod check;
mod error;
#[cfg(feature = "cluster")]
mod file_system;
#[cfg(feature = "cluster")]
mod store;

pub use check::SqliteCheck;
#[cfg(feature = "cluster")]
pub use store::SqliteStore;

/// The name of the check, and of the database in messages.
const NAME: &str = "sqlite";
