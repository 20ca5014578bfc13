//! Responses: status code, headers and body. They are the same for GET and HEAD.

use std::sync::LazyLock;
use std::task::{Context, Waker};

use bytes::Bytes;
use health_core::{Health, NodeStatus};
use http::header::{
    ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, VARY, WWW_AUTHENTICATE,
    X_CONTENT_TYPE_OPTIONS,
};
use http::{Method, Response, StatusCode};

use crate::body::Body;
use crate::events::EventStream;
use crate::formats::Format;

/// Envoy prefers other hosts to one whose health check has this header.
const ENVOY_DEGRADED: HeaderName = HeaderName::from_static("x-envoy-degraded");

/// Tells nginx not to buffer the stream.
const X_ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// The headers of most responses. Copying them takes a third of the time of inserting them.
static JSON_HEADERS: LazyLock<HeaderMap> = LazyLock::new(|| {
    let mut headers = HeaderMap::with_capacity(4);
    for (name, value) in [
        (CONTENT_TYPE, HeaderValue::from_static(JSON)),
        (CACHE_CONTROL, HeaderValue::from_static("no-store")),
        (VARY, HeaderValue::from_static("Accept")),
        (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
    ] {
        headers.insert(name, value);
    }
    headers
});

const JSON: &str = "application/json";

/// Creates a response with the content type of `format`. An empty body has no content type.
pub(crate) fn new(code: StatusCode, format: Format, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    *response.status_mut() = code;
    let mut headers = JSON_HEADERS.clone();
    if http_body::Body::is_end_stream(response.body()) {
        headers.remove(CONTENT_TYPE);
    } else if format.content_type() != JSON {
        let content_type = HeaderValue::from_static(format.content_type());
        headers.insert(CONTENT_TYPE, content_type);
    }
    *response.headers_mut() = headers;
    response
}

/// Responds with 200 if `passing`, otherwise with 503.
pub(crate) fn from_status(
    passing: bool,
    status: NodeStatus,
    format: Format,
    body: Bytes,
) -> Response<Body> {
    let code = if passing {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let mut response = new(code, format, body);
    if passing && status == NodeStatus::Degraded {
        let value = HeaderValue::from_static("true");
        response.headers_mut().insert(ENVOY_DEGRADED, value);
    }
    response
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
            let mut response = Response::new(Body::empty());
            *response.status_mut() = StatusCode::NO_CONTENT;
            let no_store = HeaderValue::from_static("no-store");
            response.headers_mut().insert(CACHE_CONTROL, no_store);
            return response;
        }
        stream.end_when(closed);
    }
    let body = if method == Method::HEAD {
        Body::empty()
    } else {
        Body::events(stream)
    };
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(X_ACCEL_BUFFERING, HeaderValue::from_static("no"));
    response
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

pub(crate) fn method_not_allowed() -> Response<Body> {
    let mut response = error(
        StatusCode::METHOD_NOT_ALLOWED,
        "only GET and HEAD are answered here",
    );
    let allow = HeaderValue::from_static("GET, HEAD");
    response.headers_mut().insert(ALLOW, allow);
    response
}

pub(crate) fn unauthorized() -> Response<Body> {
    let mut response = error(
        StatusCode::UNAUTHORIZED,
        "a bearer token is required; send a valid one",
    );
    let scheme = HeaderValue::from_static("Bearer");
    response.headers_mut().insert(WWW_AUTHENTICATE, scheme);
    response
}
