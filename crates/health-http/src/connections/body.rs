//! The bodies of a request and of its response, which tell their connection what they wait for.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, Version};
use http_body::{Body, Frame, SizeHint};

use super::state::{Count, Kind, State};

/// A request body that counts while it waits for the client.
pub(crate) struct Upload<B> {
    body: B,
    state: Arc<State>,
    waiting: Option<Count>,
}

impl<B> Upload<B> {
    pub(crate) fn new(body: B, state: &Arc<State>) -> Self {
        Self {
            body,
            state: Arc::clone(state),
            waiting: None,
        }
    }
}

impl<B: Body + Unpin> Body for Upload<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        let next = Pin::new(&mut self.body).poll_frame(cx);
        if next.is_ready() {
            self.waiting = None;
            self.state.moved();
        } else if self.waiting.is_none() {
            self.waiting = Some(Count::new(&self.state, Kind::Receiving));
        }
        next
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// What a [`Download`] needs to know about its request.
#[derive(Clone, Copy)]
pub(crate) struct Head {
    is_http1: bool,
    is_connect: bool,
}

impl Head {
    pub(crate) fn of<B>(request: &Request<B>) -> Self {
        Self {
            is_http1: request.version() < Version::HTTP_2,
            is_connect: request.method() == Method::CONNECT,
        }
    }
}

/// A response body that keeps its request in flight.
pub(crate) struct Download<B> {
    body: B,
    request: Count,
    is_http1: bool,
}

impl<B> Download<B> {
    /// Wraps the body of the response to `request`, which had this `head`.
    pub(crate) fn wrap(response: Response<B>, mut request: Count, head: Head) -> Response<Self> {
        if head.is_http1 {
            let status = response.status();
            let is_upgraded =
                status == StatusCode::SWITCHING_PROTOCOLS || head.is_connect && status.is_success();
            request.state.responds_in_http1(is_upgraded);
        } else {
            request.state.sent_http2_data();
        }

        request.change(Kind::Sending);
        response.map(|body| Self {
            body,
            request,
            is_http1: head.is_http1,
        })
    }

    /// Makes `data` count until HTTP/2 has written it.
    ///
    /// hyper drops the body once its last frame is queued, and flow control blocks no write. So
    /// nothing else shows that the response is still being sent.
    fn track(&self, data: Bytes) -> Bytes {
        Bytes::from_owner(Piece {
            data,
            count: Count::new(&self.request.state, Kind::Sending),
        })
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for Download<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let next = Pin::new(&mut self.body).poll_frame(cx);
        self.request.change(match next {
            Poll::Pending => Kind::Working,
            Poll::Ready(_) => Kind::Sending,
        });
        if self.is_http1 {
            return next;
        }

        next.map_ok(|frame| frame.map_data(|data| self.track(data)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

struct Piece {
    data: Bytes,
    count: Count,
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        self.count.state.sent_http2_data();
    }
}
