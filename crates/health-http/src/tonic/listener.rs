//! Accepts tonic's connections, and finds the connection of a request.
//!
//! A request carries only the `ConnectInfo` of its socket. With a type of our own,
//! `Request::peer_certs` would find nothing, so tonic's type serves as a key instead.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

#[cfg(unix)]
use ::tonic::transport::server::UdsConnectInfo;
use ::tonic::transport::server::{Connected, TcpConnectInfo, TcpIncoming};
use futures_util::stream::{self, Stream, StreamExt as _};
use http::Extensions;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
#[cfg(unix)]
use tokio::net::{UnixListener, UnixStream};

use crate::connections::{Connection, Connections};

/// A listener for [`serve`](super::serve): tokio's `TcpListener` or `UnixListener`, or tonic's
/// `TcpIncoming` with its options.
///
/// A `TcpListener` gets `TCP_NODELAY`, as a port that tonic binds does. This trait is sealed: it
/// cannot be implemented outside this crate.
pub trait Listener: sealed::Accept {}

impl<T: sealed::Accept> Listener for T {}

mod sealed {
    use super::{AsyncRead, AsyncWrite, Connected, Context, Poll, io};

    pub trait Accept: Send + 'static {
        type Io: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static;

        fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<io::Result<Self::Io>>>;
    }
}

impl sealed::Accept for TcpListener {
    type Io = TcpStream;

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<io::Result<TcpStream>>> {
        let (stream, _) = ready!(self.poll_accept(cx))?;
        // It fails only if the connection has already ended.
        let _ = stream.set_nodelay(true);
        Poll::Ready(Some(Ok(stream)))
    }
}

impl sealed::Accept for TcpIncoming {
    type Io = TcpStream;

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<io::Result<TcpStream>>> {
        self.poll_next_unpin(cx)
    }
}

#[cfg(unix)]
impl sealed::Accept for UnixListener {
    type Io = UnixStream;

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<io::Result<UnixStream>>> {
        let (stream, _) = ready!(self.poll_accept(cx))?;
        Poll::Ready(Some(Ok(stream)))
    }
}

/// What distinguishes the open connections of a server.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) enum Key {
    /// The local and the remote address.
    Tcp(SocketAddr, SocketAddr),
    /// Clients of a Unix socket have no name, so this is where their address is in memory.
    #[cfg(unix)]
    Unix(usize),
}

impl Key {
    pub(super) fn of_request(extensions: &Extensions) -> Option<Self> {
        #[cfg(unix)]
        if let Some(info) = extensions.get::<UdsConnectInfo>() {
            return Some(Self::Unix(Arc::as_ptr(info.peer_addr.as_ref()?).addr()));
        }
        let info = extensions.get::<TcpConnectInfo>()?;
        Some(Self::Tcp(info.local_addr?, info.remote_addr?))
    }
}

/// The sockets of `listener`, each of which `connections` owns.
pub(super) fn incoming<L: Listener>(
    mut listener: L,
    connections: Arc<Connections<Key>>,
) -> impl Stream<Item = io::Result<Socket<L::Io>>> + Send {
    stream::poll_fn(move |cx| {
        while let Some(io) = ready!(listener.poll_next(cx)?) {
            let info = io.connect_info();
            let mut extensions = Extensions::new();
            extensions.insert(info.clone());
            // A socket has no address only if the client has already reset it.
            if let Some(key) = Key::of_request(&extensions) {
                return Poll::Ready(Some(Ok(connections.adopt(key, io, info))));
            }
        }
        Poll::Ready(None)
    })
}

type Socket<T> = Connection<T, <T as Connected>::ConnectInfo>;

impl<T, I: Clone + Send + Sync + 'static> Connected for Connection<T, I> {
    type ConnectInfo = I;

    fn connect_info(&self) -> I {
        self.info.clone()
    }
}
