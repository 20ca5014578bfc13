//! A health check for etcd, and a store for `health-cluster`.
//!
//! [`EtcdCheck`] verifies that a member responds, that its cluster has a leader and a quorum, and
//! that no alarm is active. It uses the service's client, or
//! [connects by itself](ConnectionSource::connect), with TLS for `https://` endpoints. The
//! `cluster` feature adds `EtcdStore`, through which the replicas of a service can elect a leader.
//!
//! To build this crate, you need `protoc` and its standard imports (on Debian, `protobuf-compiler`
//! and `libprotobuf-dev`).
#![cfg_attr(docsrs, feature(doc_cfg))]

mod channel;
mod check;
mod connection;
mod endpoints;
mod error;
mod hedge;
mod key_value;
mod login;
mod member;
mod options;
#[cfg(feature = "cluster")]
mod store;

pub use check::EtcdCheck;
pub use connection::ConnectionSource;
/// The version of `etcd-client` whose types this crate takes.
pub use etcd_client;
pub use health_checks::InvalidSettings;
pub use key_value::EtcdKeyValue;
#[cfg(feature = "cluster")]
pub use store::EtcdStore;

/// The name of the check, and of the server in messages.
const NAME: &str = "etcd";
