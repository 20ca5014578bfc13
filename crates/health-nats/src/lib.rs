//! A health check for NATS: [`NatsCheck`] verifies that the server delivers a message and is not
//! about to shut down.
//!
//! If your service uses JetStream, add [`NatsCheck::expect_jetstream`]. Individual streams and
//! consumers are not checked.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod addresses;
mod check;
mod client;
mod connection;
mod error;
mod jetstream;
mod pub_sub;

/// The version of `async-nats` whose types this crate takes.
pub use async_nats;
pub use check::NatsCheck;
pub use connection::ConnectionSource;
pub use health_checks::InvalidSettings;
pub use pub_sub::NatsPubSub;

/// The name of the check, and of the server in messages.
const NAME: &str = "nats";
