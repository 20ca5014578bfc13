//! A server with a small service, on a thread of its own.

use std::convert::Infallible;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use crate::Body;
use crate::server::{BoundListener, Limits, Server, ServerHandle};
use http::{Request, Response};
use hyper::body::{Bytes, Incoming};
use hyper::service::Service;
use tokio::sync::Semaphore;

use super::client::Client;

/// A timeout that is long enough for a well-behaved client on a busy machine.
pub(crate) const SHORT: Duration = Duration::from_millis(300);
/// A timeout that no test reaches.
pub(crate) const LONG: Duration = Duration::from_secs(3_600);

/// Larger than what the sockets of both ends buffer.
pub(crate) const BIG: usize = 16 << 20;

/// One body for all, because a test may have hundreds of readers.
fn big() -> Bytes {
    static BODY: LazyLock<Bytes> = LazyLock::new(|| vec![b'x'; BIG].into());
    BODY.clone()
}

/// Answers `ok`. `/hold` answers when it is released, `/big` has a large body, and `/panic` panics.
#[derive(Clone)]
pub(crate) struct TestService {
    pub(crate) release: Arc<Semaphore>,
    requests: Arc<AtomicU64>,
}

impl TestService {
    pub(crate) fn new() -> Self {
        Self {
            release: Arc::new(Semaphore::new(0)),
            requests: Arc::default(),
        }
    }

    pub(crate) fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }
}

type ResponseFuture = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

impl Service<Request<Incoming>> for TestService {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = ResponseFuture;

    fn call(&self, request: Request<Incoming>) -> ResponseFuture {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let body = match request.uri().path() {
            "/big" => Body::from(big()),
            "/panic" => panic!("a service that panics"),
            _ => Body::from("ok"),
        };
        let hold = (request.uri().path() == "/hold").then(|| self.release.clone());
        Box::pin(async move {
            if let Some(release) = hold {
                release.acquire().await.expect("never closed").forget();
            }
            Ok(Response::new(body))
        })
    }
}

/// A server on a thread of its own.
pub(crate) struct TestServer {
    pub(crate) handle: ServerHandle,
    pub(crate) service: TestService,
    pub(crate) address: SocketAddr,
}

pub(crate) fn bind() -> BoundListener {
    BoundListener::bind("127.0.0.1:0").unwrap()
}

pub(crate) fn start(limits: Limits) -> TestServer {
    let service = TestService::new();
    let server = Server::new(bind(), service.clone(), limits);
    let address = server.local_addr().tcp().unwrap();
    let handle = server.serve_on_own_thread().unwrap();
    TestServer {
        handle,
        service,
        address,
    }
}

impl TestServer {
    pub(crate) fn client(&self) -> Client {
        Client::connect(self.address)
    }

    /// Asserts that a new connection is served.
    pub(crate) fn assert_serves(&self) {
        assert_eq!(self.client().get("/").status, 200);
    }

    pub(crate) fn close(self) {
        block_on(self.handle.close());
    }
}

pub(crate) fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap()
        .block_on(future)
}

/// Limits without timeouts. A test sets the timeout that it needs.
pub(crate) fn no_timeouts() -> Limits {
    Limits {
        header_timeout: LONG,
        idle_timeout: LONG,
        write_timeout: LONG,
        max_age: LONG,
        ..Limits::default()
    }
}
