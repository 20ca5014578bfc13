//! Converts between the types of `http` 1 and those of actix-web, which uses `http` 0.2.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use actix_web::HttpResponse;
use actix_web::body::{BodySize, MessageBody};
use actix_web::dev::ServiceRequest;
use actix_web::http::StatusCode;
use actix_web::http::header::ContentEncoding;
use bytes::Bytes;
use http::{Request, Response};
use http_body::Body as _;

use crate::body::Body;

/// The head of `request` with another path; `None` if it is malformed.
pub(super) fn request(request: &ServiceRequest, path: &str) -> Option<Request<()>> {
    // actix-web has decoded these characters, which would end the path.
    let path = path.replace('?', "%3F").replace('#', "%23");
    let uri = format!("{path}?{}", request.query_string());
    let mut converted = Request::builder()
        .method(request.method().as_str())
        .uri(uri);
    for (name, value) in request.headers() {
        converted = converted.header(name.as_str(), value.as_bytes());
    }
    converted.body(()).ok()
}

pub(super) fn response(response: Response<Body>) -> HttpResponse {
    let status = StatusCode::from_u16(response.status().as_u16());
    let mut converted = HttpResponse::build(status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR));
    for (name, value) in response.headers() {
        converted.append_header((name.as_str(), value.as_bytes()));
    }
    let body = ActixBody(response.into_body());
    if body.size() == BodySize::Stream {
        // The `Compress` middleware would buffer the events.
        converted.insert_header(ContentEncoding::Identity);
    }
    converted.body(body)
}

struct ActixBody(Body);

impl MessageBody for ActixBody {
    type Error = Infallible;

    fn size(&self) -> BodySize {
        self.0
            .size_hint()
            .exact()
            .map_or(BodySize::Stream, BodySize::Sized)
    }

    fn poll_next(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Infallible>>> {
        let frame = Pin::new(&mut self.0).poll_frame(cx);
        frame.map_ok(|frame| frame.into_data().unwrap_or_default())
    }
}
