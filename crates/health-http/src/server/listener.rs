//! Binds the socket of a server, and accepts connections from it.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::Poll;

use super::address::{Address, ToAddress, resolve};
use super::connection::Socket;
use super::error::BindError;
use super::tcp_socket;
#[cfg(unix)]
use super::unix_socket::SocketFile;

/// A bound socket that does not accept connections yet.
#[derive(Debug)]
pub(crate) struct BoundListener {
    socket: BoundSocket,
    local: Address,
}

#[derive(Debug)]
enum BoundSocket {
    /// One for each address of a host name.
    Tcp(Vec<std::net::TcpListener>),
    #[cfg(unix)]
    Unix(std::os::unix::net::UnixListener, SocketFile),
}

impl BoundListener {
    /// Binds `address`, and listens.
    pub(crate) fn bind(address: &(impl ToAddress + ?Sized)) -> Result<Self, BindError> {
        match address.to_address()? {
            Address::Tcp(address) => Self::bind_tcp(&[address]),
            Address::Named(name) => Self::bind_tcp(&resolve(&name)?),
            #[cfg(unix)]
            Address::Unix(path) => {
                let (socket, file) = super::unix_socket::bind(&path)?;
                Ok(Self {
                    socket: BoundSocket::Unix(socket, file),
                    local: Address::Unix(path),
                })
            }
            #[cfg(not(unix))]
            address @ Address::Unix(_) => Err(BindError::Unsupported {
                address: address.to_string(),
            }),
        }
    }

    fn bind_tcp(addresses: &[SocketAddr]) -> Result<Self, BindError> {
        let sockets = tcp_socket::bind(addresses)?;
        let first = sockets
            .first()
            .ok_or(io::ErrorKind::AddrNotAvailable.into());
        let local = first.and_then(std::net::TcpListener::local_addr);
        let local = local.map_err(|error| BindError::from_io(&"the new socket", error))?;
        Ok(Self {
            socket: BoundSocket::Tcp(sockets),
            local: Address::Tcp(local),
        })
    }

    /// The address that clients connect to.
    pub(crate) fn local_addr(&self) -> &Address {
        &self.local
    }

    /// Whether only this machine can connect.
    #[cfg(feature = "admin")]
    pub(crate) fn is_local(&self) -> bool {
        match &self.socket {
            BoundSocket::Tcp(sockets) => sockets.iter().all(|socket| {
                socket
                    .local_addr()
                    .is_ok_and(|address| address.ip().is_loopback())
            }),
            #[cfg(unix)]
            BoundSocket::Unix(..) => true,
        }
    }

    /// Hands the socket to the runtime of the caller.
    pub(crate) fn activate(self) -> io::Result<Acceptor> {
        Ok(match self.socket {
            BoundSocket::Tcp(sockets) => Acceptor::Tcp(
                sockets
                    .into_iter()
                    .map(tokio::net::TcpListener::from_std)
                    .collect::<io::Result<_>>()?,
            ),
            #[cfg(unix)]
            BoundSocket::Unix(socket, file) => {
                Acceptor::Unix(tokio::net::UnixListener::from_std(socket)?, file)
            }
        })
    }
}

/// A listener in a runtime.
#[derive(Debug)]
pub(crate) enum Acceptor {
    Tcp(Vec<tokio::net::TcpListener>),
    #[cfg(unix)]
    Unix(tokio::net::UnixListener, SocketFile),
}

impl Acceptor {
    /// Accepts the next connection. Cancel safe.
    pub(crate) async fn accept(&mut self) -> io::Result<Box<dyn Socket>> {
        match self {
            Self::Tcp(listeners) => {
                let accepted = poll_fn(|cx| {
                    for _ in 0..listeners.len() {
                        // Round robin, so that a flood on one listener does not starve the others.
                        listeners.rotate_left(1);
                        if let Some(listener) = listeners.first()
                            && let Poll::Ready(accepted) = listener.poll_accept(cx)
                        {
                            return Poll::Ready(accepted);
                        }
                    }
                    Poll::Pending
                });
                let (socket, _) = accepted.await?;
                Ok(Box::new(socket))
            }
            #[cfg(unix)]
            Self::Unix(listener, _) => {
                let (socket, _) = listener.accept().await?;
                Ok(Box::new(socket))
            }
        }
    }

    /// Deregisters the listener from the runtime, whose readiness events may lag behind the
    /// backlog.
    pub(crate) fn into_backlog(self) -> io::Result<Backlog> {
        Ok(match self {
            Self::Tcp(listeners) => Backlog::Tcp(
                listeners
                    .into_iter()
                    .map(tokio::net::TcpListener::into_std)
                    .collect::<io::Result<_>>()?,
            ),
            #[cfg(unix)]
            Self::Unix(listener, file) => {
                // New clients do not find the socket any more; those in the queue are served.
                drop(file);
                Backlog::Unix(listener.into_std()?)
            }
        })
    }
}

/// A listener whose queue is served before it is closed.
#[derive(Debug)]
pub(crate) enum Backlog {
    Tcp(Vec<std::net::TcpListener>),
    #[cfg(unix)]
    Unix(std::os::unix::net::UnixListener),
}

impl Backlog {
    /// Accepts a queued connection; `None` if there is none.
    pub(crate) fn accept(&self) -> io::Result<Option<Box<dyn Socket>>> {
        match self {
            Self::Tcp(listeners) => {
                for listener in listeners {
                    if let Some((socket, _)) = unless_empty(listener.accept())? {
                        socket.set_nonblocking(true)?;
                        let socket = tokio::net::TcpStream::from_std(socket)?;
                        return Ok(Some(Box::new(socket)));
                    }
                }
                Ok(None)
            }
            #[cfg(unix)]
            Self::Unix(listener) => {
                let Some((socket, _)) = unless_empty(listener.accept())? else {
                    return Ok(None);
                };
                socket.set_nonblocking(true)?;
                let socket = tokio::net::UnixStream::from_std(socket)?;
                Ok(Some(Box::new(socket)))
            }
        }
    }
}

fn unless_empty<T>(accepted: io::Result<T>) -> io::Result<Option<T>> {
    match accepted {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        accepted => accepted.map(Some),
    }
}
