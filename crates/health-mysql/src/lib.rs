//! A health check and replication lag sources for MySQL and MariaDB.
//!
//! Pass the service's pool to [`MysqlCheck`], so that the check sees what your queries see. Or pass
//! a URL to give it a dedicated connection, which uses TLS as the URL specifies (see
//! `ConnectionSource::connect`).
//!
//! ```
//! # #[cfg(all(feature = "sqlx", feature = "mysql_async"))]
//! # fn checks(sqlx: sqlx::MySqlPool, pool: mysql_async::Pool) -> Result<(), health_mysql::InvalidSettings> {
//! use health_mysql::MysqlCheck;
//!
//! let check = MysqlCheck::new(sqlx); // `sqlx` (0.9) or `sqlx08` feature
//! let check = MysqlCheck::new(pool); // `mysql_async::Pool`, `mysql_async` feature
//! let check = MysqlCheck::connect("mysql://health:secret@db/shop")?; // and `ring` or `aws-lc-rs`
//! # Ok(())
//! # }
//! ```
//!
//! You can adapt any other client with [`ConnectionSource::new`]. The `lag` feature adds the `lag`
//! module, which has the sources for `health-lag`.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod availability;
mod check;
mod connection;
#[cfg(feature = "lag")]
pub mod lag;
mod replication;
mod usage;

pub use check::MysqlCheck;
pub use connection::ConnectionSource;
pub use connection::custom::Row;
pub use health_checks::InvalidSettings;
pub use health_checks::server::{DatabaseRole, Query, QueryResult};
/// The version of `mysql_async` whose types this crate takes.
#[cfg(feature = "mysql_async")]
pub use mysql_async;

/// The name of the check, and of the server in messages.
const NAME: &str = "mysql";
