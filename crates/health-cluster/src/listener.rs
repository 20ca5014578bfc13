//! Binds the listeners for peers and for the load balancer, and accepts their connections.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use health_core::integration::text::trim;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::sleep;

/// The backlog that `TcpListener::bind` uses.
const BACKLOG: u32 = 128;

/// Binds `address`. `[::]` accepts IPv4 too, and falls back to `0.0.0.0` on a host without IPv6.
pub(crate) async fn bind(address: &str) -> io::Result<TcpListener> {
    let address = trim(address);
    let any = match address.parse::<SocketAddr>() {
        Ok(any) if any.ip() == Ipv6Addr::UNSPECIFIED => any,
        _ => return TcpListener::bind(address).await,
    };

    match bind_ipv6_and_ipv4(any) {
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, any.port())).await
        }
        bound => bound,
    }
}

fn bind_ipv6_and_ipv4(any: SocketAddr) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v6()?;
    // A member advertises its IPv4 address. The default is IPv6 alone on Windows, and on Linux with
    // `net.ipv6.bindv6only=1`.
    SockRef::from(&socket).set_only_v6(false)?;
    // On Windows this would let two processes share the port.
    #[cfg(unix)]
    socket.set_reuseaddr(true)?;
    socket.bind(any)?;
    socket.listen(BACKLOG)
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
