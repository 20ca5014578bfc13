//! Health checks of NATS: a server delivers a message, and is not about to shut down.
//!
//! [`NatsCheck::expect_jetstream`] also requires JetStream. Single streams and consumers are not checked.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod check;
mod connection;
mod error;
mod jetstream;
mod pub_sub;

pub use check::NatsCheck;
pub use connection::ConnectionSource;
pub use health_checks::InvalidCheck;
pub use pub_sub::NatsPubSub;

/// The name of the check, and of the server in messages.
const NAME: &str = "nats";
