//! The two sides of a direct exchange of heartbeats between members.

use std::io;

use async_trait::async_trait;

use crate::membership::member::{Heartbeat, MemberId};

/// Reaches other members. The simulation replaces the network here.
#[async_trait]
pub(crate) trait Transport: Send + Sync {
    /// Sends `me` to the member whose last heartbeat is `peer`, and returns its current heartbeat.
    async fn exchange(&self, peer: &Heartbeat, me: &Heartbeat) -> io::Result<Heartbeat>;
}

/// The member behind a listener.
#[cfg_attr(
    not(feature = "peers"),
    allow(dead_code, reason = "there is no listener")
)]
pub(crate) trait Responder: Send + Sync + 'static {
    /// The member that has published this certificate in the store.
    fn owner(&self, fingerprint: &str) -> Option<MemberId>;

    /// Receives the heartbeat of a peer, and returns its own.
    fn respond(&self, peer: Heartbeat) -> Heartbeat;
}
