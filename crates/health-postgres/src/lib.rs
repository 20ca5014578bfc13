//! PostgreSQL: a health check of a server, the lag of its replicas, and the store of a cluster.
//!
//! Checks and lag sources use the service's pool or client, or a dedicated connection:
//!
//! ```
//! # #[cfg(all(feature = "sqlx", feature = "deadpool"))]
//! # fn checks(sqlx: sqlx::PgPool, deadpool: deadpool_postgres::Pool, client: tokio_postgres::Client) -> Result<(), health_postgres::InvalidCheck> {
//! use health_postgres::PostgresCheck;
//!
//! let check = PostgresCheck::new(sqlx); // feature `sqlx` (0.9) or `sqlx08`
//! let check = PostgresCheck::new(deadpool); // feature `deadpool`
//! let check = PostgresCheck::new(client); // `tokio_postgres::Client`, feature `tokio-postgres`
//! let check = PostgresCheck::connect("postgres://health:secret@db/shop")?; // feature `tokio-postgres`
//! # Ok(())
//! # }
//! ```
//!
//! The `connect` constructors also take several hosts: `postgres://user@db1:5432,db2:5432/shop`.
//! `sqlx` cannot parse such a URL.
//!
//! They use TLS as the URL says: see [`ConnectionSource::connect`]. For any other client, such as diesel, see
//! [`ConnectionSource::new`].
//!
//! The sources of replication lag are in the module `lag`, behind the feature `lag`. The store of a
//! cluster is `PostgresStore`, behind the feature `cluster`.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod check;
mod connection;
#[cfg(feature = "lag")]
pub mod lag;
#[cfg(feature = "cluster")]
mod store;

pub use check::PostgresCheck;
pub use connection::ConnectionSource;
#[cfg(feature = "cluster")]
pub use connection::dedicated::PostgresConnector;
pub use health_checks::InvalidCheck;
pub use health_checks::server::{DatabaseRole, Query, QueryResult};
#[cfg(feature = "cluster")]
pub use store::PostgresStore;

/// The name of the server in messages, and the default name of the check.
const NAME: &str = "postgres";
