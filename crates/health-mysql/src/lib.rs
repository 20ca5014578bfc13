//! MySQL and MariaDB: a health check of a server, and the lag of its replicas.
//!
//! Both use a pool of the service, or a connection of their own:
//!
//! ```
//! # #[cfg(all(feature = "sqlx", feature = "mysql_async"))]
//! # fn checks(sqlx: sqlx::MySqlPool, pool: mysql_async::Pool) -> Result<(), health_mysql::InvalidCheck> {
//! use health_mysql::MysqlCheck;
//!
//! let check = MysqlCheck::new(sqlx); // feature `sqlx` (0.9) or `sqlx08`
//! let check = MysqlCheck::new(pool); // `mysql_async::Pool`, feature `mysql_async`
//! let check = MysqlCheck::connect("mysql://health:secret@db/shop")?; // feature `mysql_async`
//! # Ok(())
//! # }
//! ```
//!
//! For any other client see [`ConnectionSource::new`].
//! A URL selects TLS as in the `mysql` client: see `ConnectionSource::connect`.
//!
//! The sources of replication lag are in the module `lag`, behind the feature `lag`.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod availability;
mod check;
mod connection;
#[cfg(feature = "lag")]
pub mod lag;
mod replication;

pub use check::MysqlCheck;
pub use connection::ConnectionSource;
pub use connection::custom::Row;
pub use health_checks::InvalidCheck;
pub use health_checks::server::{DatabaseRole, Query, QueryResult};

/// The name of the check, and of the server in messages.
const NAME: &str = "mysql";
