//! Responses: status code, headers and body. They are the same for GET and HEAD.

use std::task::{Context, Waker};

use health_core::Health;
use http::header::{
    ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderName, HeaderValue, VARY, WWW_AUTHENTICATE,
    X_CONTENT_TYPE_OPTIONS,
};
use http::{Method, Response, StatusCode};

use crate::body::Body;
use crate::events::EventStream;
use crate::formats::Format;

/// Tells nginx not to buffer the stream.
const X_ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// A response with code 200 that is never cached.
pub(crate) fn ok(content_type: &'static str, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// Creates a response with the content type of `format`. An empty body has no content type.
fn new(code: StatusCode, format: Format, body: impl Into<Body>) -> Response<Body> {
    let mut response = ok(format.content_type(), body);
    *response.status_mut() = code;
    if http_body::Body::is_end_stream(response.body()) {
        response.headers_mut().remove(CONTENT_TYPE);
    }
    with_header(response, VARY, "Accept")
}

pub(crate) fn with_header(
    mut response: Response<Body>,
    name: HeaderName,
    value: &'static str,
) -> Response<Body> {
    response
        .headers_mut()
        .insert(name, HeaderValue::from_static(value));
    response
}

/// Responds with 200 if `passing`, otherwise with 503.
pub(crate) fn verdict(passing: bool, format: Format, body: Vec<u8>) -> Response<Body> {
    let code = if passing {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    new(code, format, body)
}

pub(crate) fn json(body: impl Into<Body>) -> Response<Body> {
    new(StatusCode::OK, Format::Native, body)
}

/// Responds with the event stream. With `has_own_server` the stream ends when the
/// [`HealthServer`](crate::HealthServer) closes, otherwise at [`Health::close_streams`].
pub(crate) fn events(health: &Health, method: &Method, has_own_server: bool) -> Response<Body> {
    let mut stream = EventStream::new(health.clone());
    if !has_own_server {
        let mut closed = Box::pin(health.streams_closed());
        let mut context = Context::from_waker(Waker::noop());
        if closed.as_mut().poll(&mut context).is_ready() {
            // This code tells an `EventSource` not to connect again.
            return new(StatusCode::NO_CONTENT, Format::Native, "");
        }
        stream.end_when(closed);
    }
    let body = if method == Method::HEAD {
        Body::default()
    } else {
        Body::events(stream)
    };
    with_header(ok("text/event-stream", body), X_ACCEL_BUFFERING, "no")
}

pub(crate) fn not_found(format: Format, message: &str) -> Response<Body> {
    match format.not_found() {
        Some(body) => new(StatusCode::NOT_FOUND, format, body),
        None => error(StatusCode::NOT_FOUND, message),
    }
}

pub(crate) fn error(code: StatusCode, message: &str) -> Response<Body> {
    let body = serde_json::json!({ "error": message }).to_string();
    new(code, Format::Native, body)
}

pub(crate) fn method_not_allowed(accepts_options: bool) -> Response<Body> {
    let allowed = if accepts_options {
        "GET, HEAD, OPTIONS"
    } else {
        "GET, HEAD"
    };
    let message = format!("the allowed methods are {allowed}");
    let response = error(StatusCode::METHOD_NOT_ALLOWED, &message);
    with_header(response, ALLOW, allowed)
}

pub(crate) fn unauthorized() -> Response<Body> {
    let message = "the bearer token is missing or wrong";
    let response = error(StatusCode::UNAUTHORIZED, message);
    with_header(response, WWW_AUTHENTICATE, "Bearer")
}
