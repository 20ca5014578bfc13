//! Ready-made health checks of the system, the network and the service itself.
//!
//! ```
//! # #[cfg(all(feature = "system", feature = "http"))]
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use health_checks::gauge;
//! use health_checks::http::HttpCheck;
//! use health_checks::system::{DiskCheck, MemoryCheck};
//! use health_core::{CheckExt, Health};
//! # struct Node;
//! # impl Node { fn peers(&self) -> usize { 5 } }
//! # let node = Node;
//!
//! let health = Health::new();
//! health.register(MemoryCheck::new())?;
//! health.register(DiskCheck::new("/var/lib/service")?.require_writable().critical())?;
//! health.register(HttpCheck::new("https://api.example.com/status")?.named("api"))?;
//!
//! // A number that the service already has: degraded below 3, unhealthy below 1.
//! health.register(gauge("peers", move || node.peers()).lower_limits(3, 1)?)?;
//! # Ok(())
//! # }
//! # #[cfg(not(all(feature = "system", feature = "http")))] fn main() {}
//! ```
//!
//! Each check converts into a [`Registration`](health_core::Registration), with defaults that suit a container as
//! well as a laptop. Set the check's own options first, and then those that all checks have, such as `critical()`,
//! `interval(…)`, `timeout(…)` and `tag(…)`.
//!
//! # Checks
//!
//! | feature | checks |
//! |---|---|
//! | always | [any number that the service has](gauge()) |
//! | `system` (default) | [memory](system::MemoryCheck), [disk](system::DiskCheck), [load](system::CpuLoadCheck), [file descriptors](system::DescriptorCheck) |
//! | `net` | [TCP](net::TcpCheck), [DNS](net::DnsCheck) |
//! | `http` | [HTTP and HTTPS](http::HttpCheck), [certificates](http::CertificateCheck) |
//! | `time` | [clock drift](time::NtpDriftCheck) against NTP servers |
//! | `passive` | [error rate and response times](passive::RateCheck) that the service records |
//! | `distributed` | round trips of [messages](distributed::PubSubCheck) and [values](distributed::KeyValueCheck) |
//! | `testing` | in-memory doubles of a broker and a store |
//!
//! Checks of servers are in separate crates: `health-postgres`, `health-mysql`, `health-redis`, `health-etcd`,
//! `health-nats` and `health-sqlite`. To combine checks, as in "two of three replicas", use a group of `health-core`.
//!
//! For anything else, write a closure with [`check_fn`](health_core::check_fn), or a [`gauge()`]. This one watches
//! the age of a file, and is also unhealthy if the file is missing:
//!
//! ```
//! use std::time::Duration;
//! use health_checks::gauge;
//!
//! let day = Duration::from_secs(24 * 3600);
//! let age = || Ok(std::fs::metadata("/backups/latest")?.modified()?.elapsed()?);
//! let check = gauge("backup-age", age).limits(day, 2 * day)?;
//! # Ok::<(), health_checks::InvalidCheck>(())
//! ```
//!
//! # Limits
//!
//! All checks name their limits in the same way:
//!
//! - `limits(degraded, unhealthy)`: degraded from the first value up, unhealthy from the second.
//! - `lower_limits(degraded, unhealthy)`, where a low value is bad: degraded below the first value, unhealthy below
//!   the second.
//! - The limits of a check's second quantity have a prefix, as in `inode_limits`. Every check, even a closure, has
//!   [`latency_limits`](health_core::CheckExt::latency_limits) for the time of its runs.
//!
//! With two equal values a check goes straight from healthy to unhealthy. NaN and values in the wrong order are an
//! [`InvalidCheck`].
//!
//! # Details
//!
//! The details of all checks follow one convention:
//!
//! - The unit is in the name: `_bytes`, `_ms`, `_seconds`, `days_`, `_percent` (0 to 100). A `_rate` is from 0 to 1.
//!   A detail without a unit is a count or a word.
//! - An unknown value has no detail.
//! - `latency_ms` is how long the checked system took, if it responded.
//!
//! Percentages are rounded down, so that 99.99 % does not read as 100 %.
#![cfg_attr(docsrs, feature(doc_cfg))]
// With only some of the features, parts of the shared modules are unused.
#![cfg_attr(
    not(all(
        feature = "distributed",
        feature = "http",
        feature = "passive",
        feature = "server",
        feature = "system",
        feature = "time"
    )),
    allow(dead_code, unreachable_pub)
)]

mod clock;
mod duration;
mod endpoint;
mod invalid;
mod limits;
mod resolver;
mod single_flight;

#[cfg(feature = "distributed")]
pub mod distributed;
pub mod gauge;
#[cfg(feature = "http")]
pub mod http;
#[cfg(feature = "net")]
pub mod net;
#[cfg(feature = "passive")]
pub mod passive;
#[cfg(feature = "server")]
pub mod server;
#[cfg(feature = "system")]
pub mod system;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(feature = "time")]
pub mod time;
#[cfg(feature = "tls")]
pub mod tls;

pub use gauge::{gauge, gauge_async};
pub use invalid::InvalidCheck;
