//! Health checks of etcd: a member answers, its cluster has a leader and a quorum, and there is no alarm.
//!
//! `EtcdStore`, behind the feature `cluster`, has the records that the members of a cluster share.
//!
//! Building `etcd-client` needs `protoc` and its standard imports (Debian: `protobuf-compiler` and
//! `libprotobuf-dev`).
//!
//! `https://` endpoints use TLS: see [`ConnectionSource::connect`].
#![cfg_attr(docsrs, feature(doc_cfg))]

mod channel;
mod check;
mod connection;
mod endpoints;
mod error;
mod hedge;
mod key_value;
mod member;
#[cfg(feature = "cluster")]
mod store;

pub use check::EtcdCheck;
pub use connection::ConnectionSource;
pub use health_checks::InvalidCheck;
pub use key_value::EtcdKeyValue;
#[cfg(feature = "cluster")]
pub use store::EtcdStore;

/// The name of the check, and of the server in messages.
const NAME: &str = "etcd";
