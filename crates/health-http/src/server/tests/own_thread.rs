//! Where a server runs: in the runtime of the application, or on a thread of its own.

use health_testkit::harness::until_closed;

use crate::server::{Limits, Server};

use super::client::Client;
use super::harness::{TestService, bind, start};

#[test]
fn a_server_on_its_own_thread_outlives_the_runtime_of_the_application() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let server = {
        let _context = runtime.enter();
        start(Limits::default())
    };
    drop(runtime);
    server.assert_serves();
    server.close();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_runtime_of_the_application_serves_as_well() {
    let service = TestService::new();
    let server = Server::new(bind(), service.clone(), Limits::default());
    let address = server.local_addr().tcp().unwrap();
    let handle = server.serve().unwrap();
    let clients: Vec<_> = (0..4)
        .map(|_| {
            tokio::task::spawn_blocking(move || {
                for _ in 0..100 {
                    assert_eq!(Client::connect(address).get("/").status, 200);
                }
            })
        })
        .collect();
    for client in clients {
        client.await.unwrap();
    }
    assert_eq!(service.requests(), 400);
    handle.close().await;
    until_closed(address);
}
