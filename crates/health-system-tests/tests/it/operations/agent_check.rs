//! HAProxy in front of three members, with the backend of the cluster guide.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::{Router, routing::get};
use health_checks::passive::RateCheck;
use health_cluster::{Cluster, MemoryStore};
use health_core::Health;
use health_http::axum::RouterExt;
use tokio::net::TcpListener;

use super::cluster_guide::{block, start_haproxy};
use crate::process::Directory;

/// Starts a member that responds with its name. Returns the address part of its `server` line.
async fn start(name: &'static str, store: MemoryStore, delay_ms: Arc<AtomicU64>) -> String {
    let health = Health::builder().node_id(name).build();
    let check = RateCheck::with_window(Duration::from_secs(2));
    let requests = check.min_samples(3).attach(&health).unwrap();
    let cluster = Cluster::builder(&health)
        .lease(Duration::from_secs(3))
        .interval(Duration::from_millis(200))
        .join(store)
        .await
        .unwrap();
    let agent = cluster.serve_agent("127.0.0.1:0").await.unwrap();

    let handler = move || async move {
        let delay = Duration::from_millis(delay_ms.load(Ordering::Relaxed));
        // Even a sleep of zero waits for the timer. On a busy machine that would make all members
        // slow.
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        name
    };
    let app = Router::new()
        .route("/", get(handler))
        .layer(requests)
        .with_health(&health);

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    health.spawn(async move {
        let _member = cluster;
        axum::serve(listener, app).await.unwrap();
    });
    health.start().unwrap();
    format!("{address} agent-port {}", agent.port())
}

/// How many of 60 concurrent requests `c` serves.
fn served_by_c(front: &str) -> usize {
    let streams = [(); 60].map(|()| {
        let mut stream = TcpStream::connect(front).unwrap();
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
        stream
    });

    let responses = streams.map(|mut stream| {
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        assert!(response.contains(" 200 "), "{response}");
        response
    });
    responses
        .iter()
        .filter(|response| response.ends_with('c'))
        .count()
}

#[test]
fn the_share_of_a_slow_member_falls_and_returns() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (store, delay_ms) = (MemoryStore::new(), Arc::<AtomicU64>::default());
    let mut backend = block("backend shop").replace("agent-inter 2s", "agent-inter 100ms");
    for (name, delay_ms) in [
        ("a", Arc::default()),
        ("b", Arc::default()),
        ("c", delay_ms.clone()),
    ] {
        let server = runtime.block_on(start(name, store.clone(), delay_ms));
        backend = backend.replace(&format!("shop-{name}:8080 agent-port 7801"), &server);
    }
    let directory = Directory::new("agent-check");
    let (mut proxy, front) = start_haproxy(&directory, &backend);

    for (delay, share) in [(0, 19..=21), (500, 1..=5), (0, 19..=21)] {
        delay_ms.store(delay, Ordering::Relaxed);
        proxy.wait(&format!("`c` serves {share:?} of 60"), || {
            share.contains(&served_by_c(&front))
        });
    }
}
