//! Ready-made health checks of the system, the network, commands and the service itself.
//!
//! ```
//! # #[cfg(all(feature = "system", feature = "http"))]
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use health_checks::gauge;
//! use health_checks::http::HttpCheck;
//! use health_checks::system::DiskCheck;
//! use health_core::{CheckExt, Health};
//! # struct Node;
//! # impl Node { fn peers(&self) -> usize { 5 } }
//! # let node = Node;
//!
//! let health = Health::new();
//! health.register(DiskCheck::new("/")?.limits(0.7, 0.9)?.critical())?;
//! health.register(HttpCheck::new("https://api.example.com/status")?.named("api"))?;
//!
//! // A number that the service already has.
//! health.register(gauge("peers", move || node.peers()).at_least(3))?;
//! # Ok(())
//! # }
//! # #[cfg(not(all(feature = "system", feature = "http")))] fn main() {}
//! ```
//!
//! Checks of servers have crates of their own: `health-postgres`, `health-mysql`, `health-redis`,
//! `health-etcd`, `health-nats` and `health-sqlite`. For anything else, write a closure:
//! [`check_fn`](health_core::check_fn).
//!
//! Each check converts into a [`Registration`](health_core::Registration) with suitable defaults, and
//! has its options as methods, such as `critical()`, `interval(…)`, `timeout(…)` and `tag(…)`. Set the
//! options of the check itself first.
//!
//! # Modules
//!
//! | feature | checks |
//! |---|---|
//! | always | [numbers of the service](gauge()) |
//! | `system` (default) | [memory](system::MemoryCheck) of the process and [of the machine](system::MachineMemoryCheck), [disk](system::DiskCheck) and inodes, [load](system::CpuLoadCheck), [pressure](system::PressureCheck), [descriptors](system::DescriptorCheck), [age of a file](system::FileAgeCheck) |
//! | `net` | [TCP](net::TcpCheck), [Unix sockets](net::UnixSocketCheck), [DNS](net::DnsCheck) |
//! | `http` | [HTTP and HTTPS](http::HttpCheck), [certificates](http::CertificateCheck) |
//! | `process` | [a command](process::CommandCheck), such as a monitoring plugin (Unix) |
//! | `time` | drift of the clock from [NTP servers](time::NtpDriftCheck) |
//! | `passive` | [error rate and response times](passive::RateCheck) that the service records |
//! | `distributed` | round trips of [messages](distributed::PubSubCheck) and [values](distributed::KeyValueCheck) |
//! | `testing` | test doubles with faults |
//!
//! # Details
//!
//! The details of all checks follow one convention:
//!
//! - The unit is in the name: `_bytes`, `_mb` (a million bytes), `_ms`, `_seconds`, `days_`,
//!   `_percent` (0 to 100). A `_rate` is from 0 to 1. Without a unit, it is a
//!   count or a word.
//! - An unknown value has no detail.
//! - `latency_ms` is how long the checked thing took, if it answered.
//!
//! Percentages are rounded down, so that 99.99 % does not read as 100 %.
#![cfg_attr(docsrs, feature(doc_cfg))]
// With only some of the features, parts of the shared modules are unused.
#![cfg_attr(
    not(all(
        feature = "distributed",
        feature = "http",
        feature = "passive",
        feature = "process",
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
mod path;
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
#[cfg(feature = "process")]
pub mod process;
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
