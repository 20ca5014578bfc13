//! The official Python client against a tonic server.
#![allow(
    clippy::disallowed_methods,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking, and spawns what it ends"
)]

mod client;
mod orders;

use std::net::SocketAddr;

use health_core::{Group, Health, ReporterSpec};
use health_testkit::harness::{WAIT_LIMIT, eventually};
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Endpoint, Error, Server};

use client::Client;
use orders::Orders;

/// How many calls are in progress when the server stops.
const CALLS: usize = 100;

/// Serves health and another service, until the sender is used or dropped.
fn serve(
    health: &Health,
    orders: &Orders,
) -> (
    SocketAddr,
    oneshot::Sender<()>,
    JoinHandle<Result<(), Error>>,
) {
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = incoming.local_addr().unwrap();
    let (stop, stopped) = oneshot::channel();
    let server = Server::builder()
        .add_service(health_grpc::HealthService::new(health))
        .add_service(orders.clone())
        .serve_with_incoming_shutdown(incoming, async { stopped.await.unwrap_or_default() });
    (address, stop, tokio::spawn(server))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_and_list_report_probes_and_groups() {
    let health = Health::new();
    health
        .register_group(Group::tagged("shop.v1.Orders", "db"))
        .unwrap();
    let db = ReporterSpec::new("db").critical().tag("db");
    let db = health.register_reporter(db).unwrap();
    db.set_unhealthy("down");
    health.start().unwrap();
    let (address, _stop, _) = serve(&health, &Orders::default());

    // The name of a check stays private.
    let services = ["", "liveness", "shop.v1.Orders", "unknown", "db"];
    let checked = Client::start(address, "check", &services).collect::<Vec<_>>();
    assert_eq!(
        checked,
        [
            "NOT_SERVING",
            "SERVING",
            "NOT_SERVING",
            "NOT_FOUND",
            "NOT_FOUND"
        ]
    );

    let listed = Client::start(address, "list", &[]).collect::<Vec<_>>();
    let expected = [
        " NOT_SERVING",
        "liveness SERVING",
        "readiness NOT_SERVING",
        "shop.v1.Orders NOT_SERVING",
        "startup SERVING",
    ];
    assert_eq!(listed, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_follows_a_service_that_is_unknown_at_first() {
    let health = Health::new();
    let (address, _stop, _) = serve(&health, &Orders::default());
    let mut watch = Client::start(address, "watch", &["shop.v1.Orders"]);
    assert_eq!(watch.next().unwrap(), "SERVICE_UNKNOWN");
    let db = health
        .register_reporter(ReporterSpec::new("db").tag("db"))
        .unwrap();
    health
        .register_group(Group::tagged("shop.v1.Orders", "db"))
        .unwrap();
    assert_eq!(watch.next().unwrap(), "NOT_SERVING", "the node is starting");
    db.set_healthy();
    health.start().unwrap();
    assert_eq!(watch.next().unwrap(), "SERVING");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shutdown_under_load_loses_no_call_and_waits_for_no_watch() {
    let health = Health::new();
    let queue = health
        .register_reporter(ReporterSpec::new("queue").critical())
        .unwrap();
    queue.set_healthy();
    health.start().unwrap();
    let orders = Orders::default();
    let (address, stop, server) = serve(&health, &orders);
    let mut watch = Client::start(address, "watch", &[""]);
    assert_eq!(watch.next().unwrap(), "SERVING");
    let channel = Endpoint::from_shared(format!("http://{address}"))
        .unwrap()
        .connect_lazy();
    let calls: JoinSet<_> = (0..CALLS).map(|_| orders::place(channel.clone())).collect();
    eventually("the calls to arrive", || {
        Some(orders.arrived()).filter(|arrived| *arrived < CALLS)
    })
    .await;

    health.begin_shutdown();
    assert_eq!(watch.next().unwrap(), "NOT_SERVING");
    queue.set_unhealthy("full");
    queue.set_healthy();
    health.close_streams();
    assert_eq!(
        watch.next().unwrap(),
        "end",
        "a stopping node never serves again"
    );
    let mut late = Client::start(address, "watch", &[""]);
    assert_eq!(late.next().unwrap(), "UNAVAILABLE");
    stop.send(()).unwrap();
    orders.complete();
    for call in calls.join_all().await {
        call.unwrap();
    }
    timeout(WAIT_LIMIT, server).await.unwrap().unwrap().unwrap();
}
