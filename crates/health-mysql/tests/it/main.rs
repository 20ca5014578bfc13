//! Tests against real servers of MariaDB. Debian has no server of MySQL.
#![allow(
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::disallowed_methods,
    reason = "tests read the real clock for their deadlines"
)]

mod availability;
mod check;
mod conformance;
mod custom;
mod failover;
mod lag;
mod locks;
mod pools;
mod port_checks;
mod tls;
mod topology;
mod traffic;
