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
//! A `rediss://` URL uses TLS: see [`ConnectionSource::connect`].
//!
//! Dedicated connections resolve names on a separate thread, one at a time, so a name server that hangs
//! delays neither the runtime nor its shutdown.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod availability;
mod check;
mod connection;
mod connector;
mod error;
mod info;
mod key_value;
#[cfg(feature = "lag")]
pub mod lag;
mod pub_sub;

pub use check::RedisCheck;
pub use connection::ConnectionSource;
pub use health_checks::InvalidCheck;
pub use health_checks::server::DatabaseRole;
pub use health_checks::tls::Tls;
pub use key_value::RedisKeyValue;
pub use pub_sub::RedisPubSub;

/// The name of the check, and of the server in messages.
const NAME: &str = "redis";
