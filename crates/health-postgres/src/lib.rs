//! A health check, replication lag sources and a cluster store for PostgreSQL.
//!
//! Pass the service's pool or client to [`PostgresCheck`], so that the check sees what your queries
//! see. Or pass a URL to give it a dedicated connection, which the load on the pool does not
//! affect.
//!
//! ```
//! # #[cfg(all(feature = "sqlx", feature = "deadpool"))]
//! # fn checks(sqlx: sqlx::PgPool, deadpool: deadpool_postgres::Pool, client: tokio_postgres::Client) -> Result<(), health_postgres::InvalidSettings> {
//! use health_postgres::PostgresCheck;
//!
//! let check = PostgresCheck::new(sqlx); // `sqlx` (0.9) or `sqlx08` feature
//! let check = PostgresCheck::new(deadpool); // `deadpool` feature
//! let check = PostgresCheck::new(client); // `tokio_postgres::Client`, `tokio-postgres` feature
//! let check = PostgresCheck::connect("postgres://health:secret@db/shop")?; // and `ring` or `aws-lc-rs`
//! # Ok(())
//! # }
//! ```
//!
//! You can adapt any other client, such as diesel, with [`ConnectionSource::new`]. A dedicated
//! connection [uses TLS as its URL specifies](ConnectionSource::connect). Unlike `sqlx`, it also
//! accepts a URL with several hosts, such as `postgres://user@db1:5432,db2:5432/shop`.
//!
//! The `lag` feature adds the `lag` module, which has the sources for `health-lag`. The `cluster`
//! feature adds `PostgresStore`, through which the replicas of a service can elect a leader with
//! `health-cluster`.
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
pub use health_checks::InvalidSettings;
pub use health_checks::server::{DatabaseRole, Query, QueryResult};
#[cfg(feature = "cluster")]
pub use store::PostgresStore;
/// The version of `tokio-postgres` whose types this crate takes.
#[cfg(feature = "tokio-postgres")]
pub use tokio_postgres;

/// The name of the server in messages, and the default name of the check.
const NAME: &str = "postgres";
