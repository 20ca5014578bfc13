//! The body of a response: bytes, or a stream of events.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::{Frame, SizeHint};

use crate::events::EventStream;

/// The body of a response from a [`HealthService`](crate::HealthService).
///
/// It implements [`http_body::Body`], and holds either a complete document or the stream of
/// `/health/events`.
#[derive(Debug)]
pub struct Body(Kind);

#[derive(Debug)]
enum Kind {
    /// Sent in one frame; empty afterwards.
    Full(Bytes),
    Events(Box<EventStream>),
}

impl Default for Body {
    fn default() -> Self {
        Self::from(Bytes::new())
    }
}

impl Body {
    pub(crate) fn events(stream: EventStream) -> Self {
        Self(Kind::Events(Box::new(stream)))
    }

    /// Ends a stream of events when the future completes. Has no effect on other bodies.
    #[cfg(feature = "server")]
    pub(crate) fn end_when<F>(&mut self, end: impl FnOnce() -> F)
    where
        F: Future<Output = ()> + Send + Sync + 'static,
    {
        if let Kind::Events(stream) = &mut self.0 {
            stream.end_when(end());
        }
    }
}

impl<T: Into<Bytes>> From<T> for Body {
    fn from(bytes: T) -> Self {
        Self(Kind::Full(bytes.into()))
    }
}

impl http_body::Body for Body {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match &mut self.get_mut().0 {
            Kind::Full(bytes) if bytes.is_empty() => Poll::Ready(None),
            Kind::Full(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
            Kind::Events(stream) => stream
                .poll_next(cx)
                .map(|next| next.map(|event| Ok(Frame::data(event)))),
        }
    }

    fn is_end_stream(&self) -> bool {
        match &self.0 {
            Kind::Full(bytes) => bytes.is_empty(),
            Kind::Events(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Kind::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Kind::Events(_) => SizeHint::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use http_body::Body as _;

    use super::*;

    #[test]
    fn a_full_body_is_one_shared_frame() {
        let bytes = Bytes::from(vec![7_u8; 100]);
        let mut body = Body::from(bytes.clone());
        assert_eq!(body.size_hint().exact(), Some(100));
        assert!(!body.is_end_stream());

        let mut cx = Context::from_waker(std::task::Waker::noop());
        let Poll::Ready(Some(Ok(frame))) = Pin::new(&mut body).poll_frame(&mut cx) else {
            panic!("a full body has a frame at once");
        };
        let sent = frame.into_data().unwrap();
        assert_eq!(
            sent.as_ptr(),
            bytes.as_ptr(),
            "the bytes are shared, not copied"
        );
        assert!(body.is_end_stream());
        assert_matches!(Pin::new(&mut body).poll_frame(&mut cx), Poll::Ready(None));
    }

    #[test]
    fn an_empty_body_has_ended_from_the_start() {
        assert!(Body::default().is_end_stream());
        assert_eq!(Body::default().size_hint().exact(), Some(0));
    }
}
