//! Runs an axum server whose connections end with it.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fmt::Debug;
use std::future::ready;
use std::io;
use std::sync::Arc;

use ::axum::Router;
use ::axum::body::Body;
use ::axum::extract::{ConnectInfo, Request};
use ::axum::response::Response;
use ::axum::routing::any_service;
use ::axum::serve::{IncomingStream, Listener};
use health_core::integration::requests::{HealthResponse, ServerStop};
use http_body::Body as _;
use tower::service_fn;
use tower_layer::Layer;
use tower_service::Service;

use super::paths::{has_endpoints, paths};
use super::stop::Offer;
use crate::connections::{
    Connection, Connections, Count, Download, Head, Kind, Start, State, Upload,
};
use crate::drain::{Drain, DrainLayer};
use crate::service::HealthService;

/// Serves `app` and the [health endpoints](crate), and closes the connections in a shutdown.
///
/// Pass the result to `health-shutdown`'s `Shutdown::serve` or `Shutdown::spawn_server`, as in
/// `shutdown.serve(health_http::axum::serve(listener, app, &health)).await`. The "axum" guide,
/// `docs/axum.md` in the repository, has a whole program.
///
/// For `endpoints`, pass `&health` to serve `/health` and the probes, which then show only the
/// status. Pass a [`HealthService::builder`] to set a prefix or a token, or to show the details.
///
/// All routes of `app` are held back during the startup and drained, as [`DrainLayer`] describes.
/// The router's layers, such as authentication, do not apply to the health endpoints. If the
/// application has a plain `GET` route at the path of an endpoint, it keeps that route, and the
/// first request to it logs a warning.
///
/// `listener` may be any of axum's listeners, such as a Unix socket or your own with TLS. Handlers
/// can extract [`ConnectInfo`] of its address type. To serve a router that is wrapped in a layer,
/// pass `Router::new().fallback_service(wrapped)`.
///
/// # In a shutdown
///
/// After the drain delay the server accepts no more connections, and the requests in flight have
/// the time that `Shutdown::spawn_server` gives them. No connection outlives that time, so the
/// router and its state are dropped, and a worker that it feeds can finish.
///
/// | the connection | what happens | exit code |
/// |---|---|---|
/// | It has no request, or only a part of a header. | It is closed after 2 s without a byte. | 0 |
/// | Its upload or download has stalled. | It is cut off when the time ends. | 0 |
/// | Its handler still works, or its transfer still moves. | It is cut off when the time ends, and the handler is dropped. | 124 |
/// | It is a WebSocket whose handler holds [`Stop`](super::Stop). | It counts as a request. | as above |
/// | It is any other WebSocket in HTTP/1, or a tunnel. | Its waiting reads fail once the requests have ended, and its writes when their time ends. | 0 |
///
/// Each close is logged. An HTTP/2 connection counts as a download for 15 s after its last data,
/// which may still be in the kernel.
///
/// A transfer has stalled if it has not moved for 10 s, or for the last two thirds of the drain if
/// that is shorter. A download moves in steps, because of flow control: about 64 KiB, or up to a
/// third of the socket's send buffer with your own TLS listener.
///
/// # Panics
///
/// Panics if `app` already has the endpoints from [`with_health`](super::RouterExt::with_health),
/// and in the other cases in which that method panics.
#[track_caller]
pub fn serve<L, E, S>(listener: L, app: Router, endpoints: E) -> Start<S, io::Result<()>>
where
    L: Listener<Addr: Clone + Debug + Sync + 'static>,
    E: Into<HealthService>,
    S: ServerStop,
{
    let app = Arc::new(App::new(app, endpoints.into()));
    let connect = service_fn(move |incoming: IncomingStream<'_, OwningListener<L>>| {
        // axum clones the service for each request, so it is one pointer.
        let connection = Arc::new((
            Arc::clone(&app),
            Arc::clone(&incoming.io().state),
            incoming.io().info.clone(),
        ));
        ready(Ok::<_, Infallible>(service_fn(
            move |mut request: Request| {
                let (app, state, address) = &*connection;
                request.extensions_mut().insert(address.clone());
                app.respond(request, state)
            },
        )))
    });

    Box::new(move |stop| {
        let connections = Connections::new();
        let listener = OwningListener {
            listener,
            connections: Arc::clone(&connections),
            accepted: 0,
        };
        connections.run(stop, |stop| {
            let server = ::axum::serve(listener, connect).with_graceful_shutdown(stop);
            Box::pin(server.into_future())
        })
    })
}

/// The application's routes together with the endpoints.
struct App {
    router: Drain<Router>,
    endpoints: HealthService,
    paths: BTreeSet<String>,
}

impl App {
    #[track_caller]
    fn new(mut router: Router, endpoints: HealthService) -> Self {
        assert!(
            !has_endpoints(&router),
            "`health_http::axum::serve` adds the health endpoints itself; \
             remove `with_health` from the router, and pass its argument to `serve`"
        );

        let paths = paths(&endpoints);
        for path in &paths {
            router = router.route(path, any_service(endpoints.clone()));
        }

        let mut drain = DrainLayer::new(endpoints.health());
        drain.endpoints = Some(endpoints.clone());
        Self {
            // Without `with_state`, axum would build the route again for each request.
            router: drain.layer(router.with_state(())),
            endpoints,
            paths,
        }
    }

    fn respond(
        &self,
        mut request: Request,
        state: &Arc<State>,
    ) -> impl Future<Output = Result<Response, Infallible>> + Send + use<> {
        let in_flight = Count::new(state, Kind::Working);
        let head = Head::of(&request);
        Offer::add_to(&mut request, self.endpoints.health(), state);
        if !request.body().is_end_stream() {
            request = request.map(|body| Body::new(Upload::new(body, state)));
        }

        let path = request.uri().path();
        let endpoint = (request.method().is_safe() && self.paths.contains(path))
            .then(|| (self.endpoints.clone(), path.to_owned()));

        // A router is always ready.
        let response = self.router.clone().call(request);
        async move {
            let response = response.await?;
            if let Some((endpoints, path)) = endpoint
                && response.extensions().get::<HealthResponse>().is_none()
            {
                endpoints.warn_hidden(&path);
            }
            Ok(Download::wrap(response, in_flight, head).map(Body::new))
        }
    }
}

/// A listener that hands its sockets to [`Connections`].
struct OwningListener<L> {
    listener: L,
    connections: Arc<Connections<u64>>,
    accepted: u64,
}

impl<L: Listener<Addr: Clone + 'static>> Listener for OwningListener<L> {
    type Io = Connection<L::Io, ConnectInfo<L::Addr>>;
    type Addr = L::Addr;

    async fn accept(&mut self) -> (Self::Io, L::Addr) {
        let (io, address) = self.listener.accept().await;
        self.accepted += 1;
        let info = ConnectInfo(address.clone());
        (self.connections.adopt(self.accepted, io, info), address)
    }

    fn local_addr(&self) -> io::Result<L::Addr> {
        self.listener.local_addr()
    }
}
