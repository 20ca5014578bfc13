//! The tonic service: routes each request to its method.

use std::convert::Infallible;
use std::future::ready;
use std::pin::Pin;
use std::task::{Context, Poll};

use health_core::Health;
use prost::Message;
use tonic::body::Body;
use tonic::server::{Grpc, NamedService};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower::{Service, service_fn};

use crate::messages::{HealthCheckRequest, HealthListRequest};
use crate::methods::{check, list, watch};

/// The maximum size of a request in bytes. It bounds the service name that each `Watch` keeps.
const MAX_REQUEST: usize = 4096;

/// Implements `grpc.health.v1.Health` for a node.
///
/// Pass it to `add_service` of a tonic server. The [crate documentation](crate) lists the service
/// names that clients can ask for. Clones are cheap.
///
/// # Examples
///
/// ```
/// let health = health_core::Health::new();
/// let router = tonic::transport::Server::builder().add_service(health_grpc::HealthService::new(&health));
/// ```
#[derive(Clone, Debug)]
pub struct HealthService {
    health: Health,
}

impl HealthService {
    /// Creates a service that reports the probes and groups of `health`.
    pub fn new(health: &Health) -> Self {
        Self {
            health: health.clone(),
        }
    }
}

impl NamedService for HealthService {
    const NAME: &'static str = "grpc.health.v1.Health";
}

impl Service<http::Request<Body>> for HealthService {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let health = self.health.clone();
        Box::pin(async move {
            Ok(match request.uri().path() {
                "/grpc.health.v1.Health/Check" => serve_check(&health, request).await,
                "/grpc.health.v1.Health/List" => serve_list(&health, request).await,
                "/grpc.health.v1.Health/Watch" => serve_watch(&health, request).await,
                _ => Status::unimplemented("the health service has no such method").into_http(),
            })
        })
    }
}

async fn serve_check(health: &Health, request: http::Request<Body>) -> http::Response<Body> {
    let method = service_fn(|request: Request<HealthCheckRequest>| {
        ready(check(health, &request.get_ref().service).map(Response::new))
    });
    grpc().unary(method, request).await
}

async fn serve_list(health: &Health, request: http::Request<Body>) -> http::Response<Body> {
    let method = service_fn(|_: Request<HealthListRequest>| ready(Ok(Response::new(list(health)))));
    grpc().unary(method, request).await
}

async fn serve_watch(health: &Health, request: http::Request<Body>) -> http::Response<Body> {
    let method = service_fn(|request: Request<HealthCheckRequest>| {
        let service = request.into_inner().service;
        ready(watch(health.clone(), service).map(Response::new))
    });
    grpc().server_streaming(method, request).await
}

fn grpc<Encoded, Decoded>() -> Grpc<ProstCodec<Encoded, Decoded>>
where
    Encoded: Message + 'static,
    Decoded: Message + Default + 'static,
{
    Grpc::new(ProstCodec::default()).max_decoding_message_size(MAX_REQUEST)
}
