//! The byte stream below HTTP, for one request and its response.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub(super) const MAX_HEAD_BYTES: usize = 300 << 10;
pub(super) const MAX_HEADERS: usize = 1000;

/// TCP, TLS or a Unix socket.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

#[derive(Debug, Error)]
#[error("more than {0} bytes in one response")]
pub(super) struct TooManyBytes(usize);

/// Lets hyper read the responses of simple servers, such as a loop around `nc`:
///
/// - The server may respond before it has read the request. Reading starts when the request is being
///   sent, because hyper refuses earlier responses.
/// - It may then close the connection while the request is being sent. Errors of writing are ignored,
///   as the response may have arrived. If it has not, reading fails.
/// - It may close the connection without ending TLS.
///
/// The number of bytes is limited, because hyper reads any number of interim responses (1xx).
pub(super) struct ResponseStream<S> {
    stream: S,
    sending: bool,
    limit: usize,
    received: usize,
}

impl<S> ResponseStream<S> {
    pub(super) fn new(stream: S, limit: usize) -> Self {
        Self {
            stream,
            sending: false,
            limit,
            received: 0,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ResponseStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.sending {
            // hyper reads first, writes in the same call, and must then read again.
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let before = buf.filled().len();
        match ready!(Pin::new(&mut self.stream).poll_read(cx, buf)) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            read => read?,
        }
        self.received += buf.filled().len() - before;
        if self.received > self.limit {
            return Poll::Ready(Err(io::Error::other(TooManyBytes(self.limit))));
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ResponseStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(cx, buf));
        self.sending = true;
        Poll::Ready(Ok(written.unwrap_or(buf.len())))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx).map(|_| Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
