//! Redis: a health check of a server, and the lag of its replicas.
//!
//! Both use a connection or a pool of the service, or a connection of their own:
//!
//! ```
//! # #[cfg(feature = "deadpool")]
//! # fn checks(manager: redis::aio::ConnectionManager, pool: deadpool_redis::Pool) -> Result<(), health_redis::InvalidCheck> {
//! use health_redis::RedisCheck;
//!
//! let check = RedisCheck::new(manager); // `redis::aio::ConnectionManager`
//! let check = RedisCheck::new(pool); // `deadpool_redis::Pool`, feature `deadpool`
//! let check = RedisCheck::connect("redis://cache:6379")?;
//! # Ok(())
//! # }
//! ```
//!
//! [`RedisKeyValue`] and [`RedisPubSub`] are for `KeyValueCheck` and `PubSubCheck` of `health-checks`.
//! The sources of replication lag are in the module `lag`, behind the feature `lag`.
//!
//! For TLS (`rediss://`), enable `tokio-rustls-comp` of the crate `redis` in the service.
//!
//! Connections of its own resolve names on a separate thread, at most one at a time: a name server that
//! hangs delays neither the runtime nor its end. With TLS, the subscriptions of `RedisPubSub` are
//! resolved a second time by `redis` itself.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod availability;
mod check;
mod connection;
mod info;
mod key_value;
#[cfg(feature = "lag")]
pub mod lag;
mod pub_sub;

pub use check::RedisCheck;
pub use connection::ConnectionSource;
pub use health_checks::InvalidCheck;
pub use health_checks::server::DatabaseRole;
pub use key_value::RedisKeyValue;
pub use pub_sub::RedisPubSub;

/// The name of the check, and of the server in messages.
const NAME: &str = "redis";
