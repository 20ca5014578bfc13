//! An application service whose calls wait until the test completes them.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use http::uri::PathAndQuery;
use tokio::sync::watch;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower::{Service, service_fn};

#[derive(Clone, Default)]
pub(crate) struct Orders {
    arrived: Arc<AtomicUsize>,
    complete: watch::Sender<bool>,
}

impl Orders {
    pub(crate) fn arrived(&self) -> usize {
        self.arrived.load(Ordering::Relaxed)
    }

    pub(crate) fn complete(&self) {
        self.complete.send_replace(true);
    }

    async fn place(self) -> Result<Response<()>, Status> {
        self.arrived.fetch_add(1, Ordering::Relaxed);
        let mut complete = self.complete.subscribe();
        complete.wait_for(|complete| *complete).await.unwrap();
        Ok(Response::new(()))
    }
}

impl NamedService for Orders {
    const NAME: &'static str = "shop.v1.Orders";
}

impl Service<http::Request<Body>> for Orders {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let orders = self.clone();
        Box::pin(async move {
            let place = service_fn(|_: Request<()>| orders.clone().place());
            let codec = ProstCodec::<(), ()>::default();
            Ok(tonic::server::Grpc::new(codec).unary(place, request).await)
        })
    }
}

/// Calls `Orders.Place`.
pub(crate) async fn place(channel: Channel) -> Result<(), Status> {
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.unwrap();
    let path = PathAndQuery::from_static("/shop.v1.Orders/Place");
    let codec = ProstCodec::<(), ()>::default();
    let response = client.unary(Request::new(()), path, codec).await;
    response.map(Response::into_inner)
}
