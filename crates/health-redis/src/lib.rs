//! A health check and replication lag sources for Redis.
//!
//! Pass the service's connection or pool to [`RedisCheck`], so that the check sees what your
//! commands see. Or pass a URL to give it a [dedicated connection](ConnectionSource::connect),
//! which uses TLS for `rediss://`.
//!
//! ```
//! # #[cfg(feature = "deadpool")]
//! # fn checks(manager: redis::aio::ConnectionManager, pool: deadpool_redis::Pool) -> Result<(), health_redis::InvalidSettings> {
//! use health_redis::RedisCheck;
//!
//! let check = RedisCheck::new(manager); // `redis::aio::ConnectionManager`
//! let check = RedisCheck::new(pool); // `deadpool_redis::Pool`, `deadpool` feature
//! let check = RedisCheck::connect("redis://cache:6379")?;
//! # Ok(())
//! # }
//! ```
//!
//! With the `sentinel` feature, pass a `SentinelClient` or deadpool's sentinel pool in the same
//! way, and with the `cluster` feature a `ClusterConnection`. The check then follows a failover.
//!
//! To test a full round trip, use [`RedisKeyValue`] or [`RedisPubSub`] with the `KeyValueCheck` or
//! `PubSubCheck` from `health-checks`. The `lag` feature adds the `lag` module, which has the
//! sources for `health-lag`.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod adapter;
mod availability;
mod check;
mod connection;
mod connector;
mod error;
mod info;
mod key_value;
#[cfg(feature = "lag")]
pub mod lag;
#[cfg(feature = "deadpool")]
mod pool;
mod pub_sub;
mod refusals;

pub use check::RedisCheck;
pub use connection::ConnectionSource;
pub use health_checks::InvalidSettings;
pub use health_checks::server::DatabaseRole;
pub use health_checks::tls::{ClientCertificate, Tls};
pub use key_value::RedisKeyValue;
pub use pub_sub::RedisPubSub;
/// The version of `redis` whose types this crate takes.
pub use redis;

/// The name of the check, and of the server in messages.
const NAME: &str = "redis";
