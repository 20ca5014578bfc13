//! Ready-made health checks for the system, the network and the service itself.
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
//! health.register(DiskCheck::new("/var/lib/service").require_writable())?;
//! health.register(HttpCheck::new("https://api.example.com/status").named("api"))?;
//!
//! // A number that the service already has: degraded below 3, unhealthy below 1.
//! health.register(gauge("peers", move || node.peers()).lower_limits(3, 1))?;
//! # Ok(())
//! # }
//! # #[cfg(not(all(feature = "system", feature = "http")))] fn main() {}
//! ```
//!
//! The defaults work in a container as well as on a laptop, so most checks need no options. If you
//! do set some, set the check's own options first. The [common ones](health_core::CheckExt), such
//! as `critical()` and `interval(…)`, come last because they turn the check into a
//! [`Registration`](health_core::Registration).
//!
//! Constructors and setters never fail. [`Health::register`](health_core::Health::register)
//! validates the options, and returns the first problem. White space around a URL, an address or a
//! host name is ignored.
//!
//! # Checks
//!
//! Each family of checks is behind a feature, so that you only build the dependencies that you use.
//!
//! | feature | what it checks |
//! |---|---|
//! | (none) | [any number that the service already has](gauge()) |
//! | `system` (default) | [memory](system::MemoryCheck), [disk](system::DiskCheck), [CPU usage](system::CpuUsageCheck), [load](system::CpuLoadCheck) and [file descriptors](system::DescriptorCheck) |
//! | `net` | [TCP ports](net::TcpCheck) and [DNS](net::DnsCheck) |
//! | `http` | [HTTP endpoints](http::HttpCheck) and [certificates](http::CertificateCheck) |
//! | `time` | [clock drift](time::NtpDriftCheck), measured against NTP servers |
//! | `passive` | the [error rate and response times](passive::RateCheck) that the service records |
//! | `distributed` | round trips through a [broker](distributed::PubSubCheck) or a [key-value store](distributed::KeyValueCheck); `testing` adds in-memory versions of both |
//!
//! TLS needs a crypto provider: enable `ring` or `aws-lc-rs`, whichever your service has. Plain
//! HTTP and the service's own reqwest client need neither.
//!
//! Databases and brokers have separate crates: `health-postgres`, `health-mysql`, `health-redis`,
//! `health-etcd`, `health-nats` and `health-sqlite`. To combine checks, as in "two of three
//! replicas", use a [`Group`](health_core::Group).
//!
//! For anything else, pass a closure to [`check_fn`](health_core::check_fn) or [`gauge()`]. This
//! gauge watches the age of a backup, and also fails if the file is missing:
//!
//! ```
//! use std::time::Duration;
//! use health_checks::gauge;
//!
//! let day = Duration::from_hours(24);
//! let age = || Ok(std::fs::metadata("/backups/latest")?.modified()?.elapsed()?);
//! let check = gauge("backup-age", age).limits(day, 2 * day);
//! ```
//!
//! # Limits
//!
//! A check that measures something takes two limits. With `limits(degraded, unhealthy)`, it changes
//! its status when the value reaches each of them. Where a low value is bad, `lower_limits` does
//! the same for values below the limits. Pass the same value twice to skip the degraded status.
//! NaN, or limits in the wrong order, make registration fail.
//!
//! Limits on a second quantity have a prefix, as in `inode_limits`. You can also limit how long any
//! check takes, even a closure, with [`latency_limits`](health_core::CheckExt::latency_limits).
//!
//! # Details
//!
//! Checks report their measurements as details, and leave out values that they do not know. The
//! name of a detail includes its unit, such as `_bytes`, `_ms` or `_seconds`. A `_rate` ranges from
//! 0 to 1. A `_percent` ranges from 0 to 100, and is rounded down so that 99.99 % does not look
//! like 100 %. `latency_ms` is how long the checked system took to respond.
#![cfg_attr(docsrs, feature(doc_cfg))]
// With only some of the features, parts of the shared modules are unused.
#![cfg_attr(
    not(all(
        feature = "distributed",
        feature = "http",
        feature = "passive",
        feature = "system",
        feature = "time"
    )),
    allow(dead_code, unreachable_pub)
)]

mod clock;
mod endpoint;
mod invalid;
mod validation;

#[cfg(feature = "distributed")]
pub mod distributed;
#[cfg(feature = "http")]
#[doc(hidden)]
pub mod file;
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
pub use invalid::InvalidSettings;

// Compiles the example of the README.
#[cfg(all(doctest, feature = "system"))]
#[doc = include_str!("../README.md")]
mod readme {}
