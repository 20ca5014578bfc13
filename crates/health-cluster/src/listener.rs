//! Binds the listeners for peers and for the load balancer.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::TcpListener;

/// Binds `address`. `[::]` falls back to `0.0.0.0` on a host without IPv6.
pub(crate) async fn bind(address: &str) -> io::Result<TcpListener> {
    match (
        TcpListener::bind(address).await,
        address.parse::<SocketAddr>(),
    ) {
        (Err(error), Ok(any))
            if any.ip() == Ipv6Addr::UNSPECIFIED && error.kind() != io::ErrorKind::AddrInUse =>
        {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, any.port())).await
        }
        (bound, _) => bound,
    }
}
