//! Runs a [tonic](https://docs.rs/tonic) server whose connections end with it: see [`serve`].

mod listener;

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use ::tonic::body::Body;
use ::tonic::service::Routes;
use ::tonic::transport::server::{Router, Server};
use bytes::Bytes;
use health_core::integration::requests::ServerStop;
use health_core::{BoxError, Health};
use http::{Request, Response};
use http_body_util::BodyExt as _;
use http_body_util::combinators::UnsyncBoxBody;
use tower::layer::util::{Identity, Stack};
use tower_layer::Layer;
use tower_service::Service;

pub use self::listener::Listener;
use self::listener::{Key, incoming};
use crate::connections::{Connections, Count, Download, Head, Kind, Start, Upload};
use crate::drain::{Drain, DrainLayer};

/// Serves the services that `build` adds to a server, and closes the connections in a shutdown.
///
/// Pass the result to `health-shutdown`'s `Shutdown::serve` or `Shutdown::spawn_server`. For the
/// probes, add `health-grpc`'s `HealthService`. The "tonic" guide, `docs/tonic.md` in the
/// repository, has a whole program.
///
/// `build` gets a server that has a [`DrainLayer`] as its outermost layer, and may set TLS, limits
/// and further layers. Its error ends the service with exit code 71. As with tonic's
/// `serve_with_incoming`, the server's `tcp_` options have no effect: set them on a `TcpIncoming`.
///
/// In a shutdown, a connection without a call is closed once it has been silent for 2 s, and has
/// sent no response for 15 s. The others are cut off when the time for requests ends. The exit code
/// is then 124, unless they were only waiting for their clients. The `axum` module's `serve` has
/// the exact rules.
pub fn serve<I, F, L, B, S>(
    listener: I,
    health: &Health,
    build: F,
) -> Start<S, Result<(), BoxError>>
where
    I: Listener,
    F: FnOnce(Server<Stack<Tracked<DrainLayer>, Identity>>) -> Result<Router<L>, BoxError>,
    L: Layer<Routes> + Send + 'static,
    L::Service: Service<Request<Body>, Response = Response<B>, Future: Send, Error: Into<BoxError> + Send>
        + Clone
        + Send
        + 'static,
    B: http_body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    S: ServerStop,
{
    let connections = Connections::new();
    let layer = Tracked::new(DrainLayer::new(health), &connections);
    let router = build(Server::builder().layer(layer));
    let incoming = incoming(listener, Arc::clone(&connections));

    Box::new(move |stop| {
        connections.run(stop, |stop| {
            Box::pin(async { Ok(router?.serve_with_incoming_shutdown(incoming, stop).await?) })
        })
    })
}

/// The layer that [`serve`] adds, and its service. It counts each call in its connection.
#[derive(Debug)]
pub struct Tracked<T> {
    inner: T,
    connections: Arc<Connections<Key>>,
    /// Set while a call waits for an inner layer, such as a concurrency limit.
    queued: Option<Arc<()>>,
}

impl<T> Tracked<T> {
    fn new(inner: T, connections: &Arc<Connections<Key>>) -> Self {
        Self {
            inner,
            connections: Arc::clone(connections),
            queued: None,
        }
    }
}

impl<T: Clone> Clone for Tracked<T> {
    fn clone(&self) -> Self {
        Self::new(self.inner.clone(), &self.connections)
    }
}

impl<S> Layer<S> for Tracked<DrainLayer> {
    type Service = Tracked<Drain<S>>;

    fn layer(&self, inner: S) -> Self::Service {
        Tracked::new(self.inner.layer(inner), &self.connections)
    }
}

impl<S, B> Service<Request<Body>> for Tracked<Drain<S>>
where
    S: Service<Request<Body>, Response = Response<B>, Future: Send + 'static, Error: 'static>,
    B: http_body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    type Response = Response<UnsyncBoxBody<Bytes, BoxError>>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        let ready = self.inner.poll_ready(cx);
        let queued = &self.connections.queued;
        self.queued = ready.is_pending().then(|| Arc::clone(queued));
        ready
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let key = Key::of_request(request.extensions());
        let Some(state) = key.and_then(|key| self.connections.get(&key)) else {
            // The connection has ended.
            return self.inner.call(request);
        };

        let in_flight = Count::new(&state, Kind::Working);
        let head = Head::of(&request);
        let request = request.map(|body| Body::new(Upload::new(body, &state)));
        let response = self.inner.call(request);
        Box::pin(async move {
            let response = Download::wrap(response.await?, in_flight, head);
            Ok(response.map(Download::boxed_unsync))
        })
    }
}
