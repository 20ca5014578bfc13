//! Tests against real MariaDB servers. `cargo xtask servers` runs them on MySQL, except those named
//! `on_mariadb_*`.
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
mod gtids;
mod heartbeat;
mod input;
mod lag;
mod locks;
mod pools;
mod port_checks;
mod reported_lag;
mod slow;
mod tls;
mod topology;
mod traffic;
mod warnings;
