//! Binds the socket of a server, and accepts connections from it.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::Poll;

use socket2::SockRef;

use super::address::{Address, AddressKind, LocalAddr, resolve};
use super::bind_error::BindError;
use super::connection::Socket;
use super::limits::Limits;
use super::tcp_socket;
#[cfg(unix)]
use super::unix_socket::SocketFile;

/// A bound socket that does not accept connections yet.
///
/// Bind it before a slow initialization: the system queues clients that connect meanwhile.
#[derive(Debug)]
pub struct Listener {
    socket: BoundSocket,
    local: LocalAddr,
}

#[derive(Debug)]
enum BoundSocket {
    /// One for each address of a host name.
    Tcp(Vec<std::net::TcpListener>),
    #[cfg(unix)]
    Unix(std::os::unix::net::UnixListener, Option<SocketFile>),
}

impl Listener {
    /// Binds and listens.
    ///
    /// - `localhost` listens on `127.0.0.1` and `[::1]` at the same port, if the machine has both.
    ///   [`local_addr`](Self::local_addr) is the first.
    /// - Any other host name listens on each of its addresses that the machine has.
    /// - `[::]:PORT` listens on all addresses of IPv6 and IPv4, and works without IPv6 too.
    ///   `0.0.0.0:PORT` listens on all addresses of IPv4.
    ///
    /// # Errors
    ///
    /// Fails if an address is malformed, in use or not permitted.
    pub fn bind<A>(address: A, limits: &Limits) -> Result<Self, BindError>
    where
        A: TryInto<Address>,
        BindError: From<A::Error>,
    {
        let address = address.try_into()?;
        match address.kind() {
            AddressKind::Tcp(socket) => Self::bind_tcp(&[*socket], limits),
            AddressKind::Named(name) => Self::bind_tcp(&resolve(name)?, limits),
            #[cfg(unix)]
            AddressKind::Unix(path) => {
                let (socket, file) = super::unix_socket::bind(path, limits)?;
                Ok(Self {
                    socket: BoundSocket::Unix(socket, Some(file)),
                    local: LocalAddr::Unix(Some(path.clone())),
                })
            }
            #[cfg(not(unix))]
            AddressKind::Unix(_) => Err(BindError::Unsupported {
                address: address.to_string(),
            }),
        }
    }

    fn bind_tcp(addresses: &[SocketAddr], limits: &Limits) -> Result<Self, BindError> {
        Self::from_tcp(tcp_socket::bind(addresses, limits)?)
            .map_err(|error| BindError::from_io(&"the new socket", error))
    }

    fn from_tcp(sockets: Vec<std::net::TcpListener>) -> io::Result<Self> {
        let first = sockets.first().ok_or(io::ErrorKind::AddrNotAvailable)?;
        let local = LocalAddr::Tcp(first.local_addr()?);
        for socket in &sockets {
            socket.set_nonblocking(true)?;
        }
        Ok(Self {
            socket: BoundSocket::Tcp(sockets),
            local,
        })
    }

    /// Adopts a listening TCP socket, such as one that a supervisor has passed.
    ///
    /// # Errors
    ///
    /// Fails if the socket cannot accept connections.
    pub fn adopt_tcp(socket: std::net::TcpListener, limits: &Limits) -> Result<Self, BindError> {
        let adopt = |socket: std::net::TcpListener| {
            let reference = SockRef::from(&socket);
            limits.apply_to(&reference)?;
            reference.set_tcp_nodelay(true)?;
            Self::from_tcp(vec![socket])
        };
        adopt(socket).map_err(|error| BindError::from_io(&"the adopted socket", error))
    }

    /// Adopts a listening Unix socket. Its file is not removed at the end.
    ///
    /// # Errors
    ///
    /// Fails if the socket cannot accept connections.
    #[cfg(unix)]
    pub fn adopt_unix(
        socket: std::os::unix::net::UnixListener,
        limits: &Limits,
    ) -> Result<Self, BindError> {
        let adopt = |socket: std::os::unix::net::UnixListener| {
            limits.apply_to(&SockRef::from(&socket))?;
            socket.set_nonblocking(true)?;
            let path = socket.local_addr()?.as_pathname().map(Into::into);
            Ok(Self {
                socket: BoundSocket::Unix(socket, None),
                local: LocalAddr::Unix(path),
            })
        };
        adopt(socket).map_err(|error| BindError::from_io(&"the adopted socket", error))
    }

    /// The address that clients connect to.
    pub fn local_addr(&self) -> &LocalAddr {
        &self.local
    }

    /// Whether only this machine can connect.
    #[cfg(feature = "admin")]
    pub(crate) fn is_local(&self) -> bool {
        match &self.socket {
            BoundSocket::Tcp(sockets) => sockets
                .iter()
                .all(|socket| socket.local_addr().is_ok_and(|it| it.ip().is_loopback())),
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
    Unix(tokio::net::UnixListener, Option<SocketFile>),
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
