//! Runs the code of `docs/tonic.md` through a shutdown, with tonic's client.

use std::sync::Mutex;

use futures_util::stream::{self, BoxStream, StreamExt};
use health_core::Health;
use health_shutdown::Shutdown;
use tokio::time::{Duration, sleep};
use tonic::transport::{Endpoint, server::TcpIncoming};
use tonic::{Code, Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_health::pb::health_server::{self, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

mod guide {
    include!(concat!(env!("OUT_DIR"), "/tonic.rs"));
}

/// The service that the client asks for.
const NAME: &str = "shop.v1.Orders";

type Items = BoxStream<'static, Result<HealthCheckResponse, Status>>;

/// An application that serves one stream. It borrows the generated code of the health protocol.
struct Feed(Mutex<Option<Items>>);

#[tonic::async_trait]
impl health_server::Health for Feed {
    type WatchStream = Items;

    async fn check(
        &self,
        _: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        Err(Status::unimplemented("only a stream"))
    }

    async fn watch(&self, _: Request<HealthCheckRequest>) -> Result<Response<Items>, Status> {
        Ok(Response::new(self.0.lock().unwrap().take().unwrap()))
    }
}

fn feed(items: Items) -> HealthServer<Feed> {
    HealthServer::new(Feed(Mutex::new(Some(items))))
}

/// An endless stream with five items per second.
fn ticks() -> Items {
    let tick = |()| async {
        sleep(Duration::from_millis(200)).await;
        Ok(HealthCheckResponse::default())
    };
    stream::repeat(()).then(tick).boxed()
}

/// Begins a shutdown at the first item of a stream. Returns the items, the stream's status, and the
/// exit code.
async fn stop_during_stream(
    health: &Health,
    service: HealthServer<impl health_server::Health>,
) -> (Vec<ServingStatus>, Code, u8) {
    let shutdown = Shutdown::builder(health).drain_delay(Duration::from_secs(1));
    let shutdown = shutdown.install().unwrap();
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let endpoint = Endpoint::new(format!("http://{}", incoming.local_addr().unwrap())).unwrap();
    let server = health_http::tonic::serve(incoming, health, |mut server| {
        Ok(server.add_service(service))
    });
    let server = shutdown.serve(server);
    let client = async {
        let mut client = HealthClient::new(endpoint.connect().await.unwrap());
        let response = client
            .watch(HealthCheckRequest {
                service: NAME.into(),
            })
            .await;
        let mut stream = response.unwrap().into_inner();
        let mut items = Vec::new();
        loop {
            match stream.message().await {
                Ok(Some(item)) => items.push(item.status()),
                Ok(None) => return (items, Code::Ok),
                Err(status) => return (items, status.code()),
            }
            shutdown.request("test");
        }
    };
    let (report, (items, code)) = tokio::join!(server, client);
    (items, code, report.exit_code())
}

#[tokio::test]
async fn an_endless_stream_ends_with_unavailable() {
    let health = Health::new();
    let service = feed(guide::until_shutdown(&health, ticks()));
    let (_, status, exit_code) = stop_during_stream(&health, service).await;
    assert_eq!((status, exit_code), (Code::Unavailable, 0));
}

#[tokio::test]
async fn a_finite_stream_that_outlasts_the_drain_delay_is_complete() {
    let service = feed(ticks().take(12).boxed());
    let (items, status, exit_code) = stop_during_stream(&Health::new(), service).await;
    assert_eq!((items.len(), status, exit_code), (12, Code::Ok, 0));
}

#[tokio::test]
async fn tonic_health_follows_our_verdict_and_its_watchers_do_not_delay_the_exit() {
    let health = Health::new();
    health.start().unwrap();
    let (reporter, service) = tonic_health::server::health_reporter();
    let report = guide::report_readiness(health.clone(), reporter, &["", NAME]);
    let ((), (items, _, exit_code)) = tokio::join!(report, stop_during_stream(&health, service));
    assert_eq!(items, [ServingStatus::Serving, ServingStatus::NotServing]);
    assert_eq!(exit_code, 0);
}
