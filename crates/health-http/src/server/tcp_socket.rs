//! Binds the TCP sockets of a server.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use socket2::{Domain, Protocol, SockAddr, Type};

use super::error::BindError;
use super::limits::{BACKLOG, SEND_BUFFER};

/// How many ports are tried to find one that is free at all addresses of a host name.
const PORT_ATTEMPTS: u32 = 16;

/// Listens on those of `addresses` that the machine has. If the port is 0, all get the same one.
pub(crate) fn bind(addresses: &[SocketAddr]) -> Result<Vec<TcpListener>, BindError> {
    let any_port = addresses.iter().all(|address| address.port() == 0);
    let mut attempts = if any_port { PORT_ATTEMPTS } else { 1 };
    loop {
        attempts -= 1;
        match listen_on_all(addresses) {
            // The port that was free at the first address is taken at another.
            Err(BindError::InUse { .. }) if attempts > 0 => {}
            listening => return listening,
        }
    }
}

fn listen_on_all(addresses: &[SocketAddr]) -> Result<Vec<TcpListener>, BindError> {
    let mut sockets = Vec::new();
    let mut port = None;
    let mut missing = None;
    for address in addresses {
        let mut address = *address;
        address.set_port(port.unwrap_or(address.port()));
        let listening = listen(address).and_then(|socket| {
            port = Some(socket.local_addr()?.port());
            Ok(socket)
        });
        match listening.map_err(|error| BindError::from_io(&address, error)) {
            Ok(socket) => sockets.push(socket),
            Err(error @ (BindError::InUse { .. } | BindError::Denied { .. })) => return Err(error),
            Err(error) => missing = missing.or(Some(error)),
        }
    }
    match missing {
        Some(error) if sockets.is_empty() => Err(error),
        _ => Ok(sockets),
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let all = address.ip() == Ipv6Addr::UNSPECIFIED;
    match listen_on(address) {
        // On a machine without IPv6.
        Err(error) if all && error.kind() != io::ErrorKind::AddrInUse => {
            listen_on((Ipv4Addr::UNSPECIFIED, address.port()).into())
        }
        listening => listening,
    }
}

fn listen_on(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = socket2::Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )?;
    if address.is_ipv6() {
        // The default depends on the system. Only `[::]` gets connections of IPv4.
        socket.set_only_v6(false)?;
    }
    // On other systems this would let two processes share the port.
    #[cfg(unix)]
    socket.set_reuse_address(true)?;
    socket.set_send_buffer_size(SEND_BUFFER)?;
    socket.set_nonblocking(true)?;
    socket.set_tcp_nodelay(true)?;
    socket.bind(&SockAddr::from(address))?;
    socket.listen(i32::from(BACKLOG))?;
    Ok(socket.into())
}
