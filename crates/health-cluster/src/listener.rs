//! Binds the listeners for peers and for the load balancer, and accepts their connections.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

/// Binds `address`. `[::]` falls back to `0.0.0.0` on a host without IPv6.
pub(crate) async fn bind(address: &str) -> io::Result<TcpListener> {
    let bound = TcpListener::bind(address).await;
    if let Err(error) = &bound
        && error.kind() != io::ErrorKind::AddrInUse
        && let Ok(any) = address.parse::<SocketAddr>()
        && any.ip() == Ipv6Addr::UNSPECIFIED
    {
        return TcpListener::bind((Ipv4Addr::UNSPECIFIED, any.port())).await;
    }
    bound
}

/// Waits for the next connection, and retries after an error.
pub(crate) async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok(connection) => return connection,
            // The process may be out of file descriptors.
            Err(_) => sleep(Duration::from_millis(50)).await,
        }
    }
}
