//! A socket that reports its operations, and fails when the drain says so.

use std::any::Any;
use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::task::coop::has_budget_remaining;

use super::state::{Operation, State};

/// The socket of a connection that a server owns.
#[derive(Debug)]
pub(crate) struct Connection<T, I> {
    pub(super) io: T,
    /// What the requests learn about the connection.
    pub(crate) info: I,
    pub(crate) state: Arc<State>,
}

impl<T, I> Connection<T, I> {
    /// Every operation checks the cut, also a flush: with a pipelined request, hyper only flushes.
    fn poll<R>(
        &mut self,
        cx: &mut Context<'_>,
        operation: Operation,
        poll: impl FnOnce(&mut Self, &mut Context<'_>) -> Poll<io::Result<R>>,
    ) -> Poll<io::Result<R>> {
        if self.state.begin(operation, cx.waker()) {
            return closed();
        }
        let result = poll(self, cx);
        self.state.end(operation, result.is_pending());
        result
    }
}

impl<T: Any, I> Connection<T, I> {
    /// Runs `poll`, which writes `slices`.
    fn write(
        &mut self,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
        poll: impl FnOnce(&mut T, &mut Context<'_>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let result = self.poll(cx, Operation::Write, |this, cx| {
            match poll(&mut this.io, cx) {
                Poll::Pending => this.retry_write(slices),
                result @ Poll::Ready(_) => result,
            }
        });
        if let Poll::Ready(Ok(bytes)) = result {
            self.state.wrote(bytes);
        }
        result
    }

    /// Writes to a TCP socket that has room, but does not report it yet.
    ///
    /// Linux reports room only when a third of the send buffer is free, which can be a megabyte. A
    /// client that reads slowly would look like one that has stalled.
    fn retry_write(&self, slices: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        if self.state.take_write_retry()
            && let Some(stream) = (&self.io as &dyn Any).downcast_ref::<TcpStream>()
            && let Ok(written) = SockRef::from(stream).send_vectored(slices)
        {
            // HTTP/2 writes one frame at a time. With one write for each tick, filling the buffer
            // would look like a client that reads.
            self.state.allow_write_retry();
            return Poll::Ready(Ok(written));
        }
        Poll::Pending
    }
}

fn closed<R>() -> Poll<io::Result<R>> {
    let error = io::Error::new(ErrorKind::ConnectionAborted, "the server is shutting down");
    Poll::Ready(Err(error))
}

impl<T: Unpin, I> Unpin for Connection<T, I> {}

impl<T: AsyncRead + Unpin, I> AsyncRead for Connection<T, I> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll(cx, Operation::Read, |this, cx| {
            match Pin::new(&mut this.io).poll_read(cx, buffer) {
                // Without a budget, tokio returns `Pending` even if there is something to read.
                Poll::Pending if has_budget_remaining() && this.state.ends_waiting_read() => {
                    closed()
                }
                result => result,
            }
        })
    }
}

impl<T: AsyncWrite + Unpin + Any, I> AsyncWrite for Connection<T, I> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.write(cx, &[IoSlice::new(bytes)], |io, cx| {
            Pin::new(io).poll_write(cx, bytes)
        })
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.write(cx, slices, |io, cx| {
            Pin::new(io).poll_write_vectored(cx, slices)
        })
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(cx, Operation::Flush, |this, cx| {
            Pin::new(&mut this.io).poll_flush(cx)
        })
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(cx, Operation::Flush, |this, cx| {
            Pin::new(&mut this.io).poll_shutdown(cx)
        })
    }
}
