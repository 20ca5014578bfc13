//! Many requests: each is answered, and none of them runs a check.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use health_core::{CheckExt, Health, check_fn};
use health_testkit::harness::until;

use super::node::{Placement, metric, runtime, serve};
use crate::client::{Client, Reply, get};

const CHECKS: u64 = 50;
const CLIENTS: usize = 4;
/// The requests of each client: on one connection, and on a new connection each.
const KEEP_ALIVE: usize = 80;
const FRESH: usize = 24;
/// No check is due again within the test.
const LONG: Duration = Duration::from_secs(3_600);

const PATHS: [&str; 8] = [
    "/ready",
    "/live",
    "/startup",
    "/ready",
    "/health",
    "/ready",
    "/health/checks",
    "/health/checks/check-7",
];

#[test]
fn every_request_is_answered_and_runs_no_check() {
    for placement in Placement::both() {
        let runs = Arc::new(AtomicU64::new(0));
        let health = Health::new();
        for number in 0..CHECKS {
            let runs = Arc::clone(&runs);
            let check = check_fn(format!("check-{number}"), move |_| {
                runs.fetch_add(1, Ordering::Relaxed);
                async { true }
            });
            health.register(check.interval(LONG).critical()).unwrap();
        }
        let runtime = runtime(2);
        let (handle, address) = serve(&runtime, &health, placement);
        until("every first result", || {
            (0..CHECKS).all(|number| {
                health
                    .check_state(&format!("check-{number}"))
                    .unwrap()
                    .runs()
                    == 1
            })
        });

        std::thread::scope(|scope| {
            for _ in 0..CLIENTS {
                scope.spawn(|| send_requests(address));
            }
        });
        let requests = metric(address, "health_http_requests_total");
        let sent = (CLIENTS * (KEEP_ALIVE + FRESH)) as u64;
        assert_eq!(requests, sent, "{placement:?}");
        assert_eq!(runs.load(Ordering::Relaxed), CHECKS, "{placement:?}: runs");
        runtime.block_on(async {
            handle.close().await;
            health.stop().await;
        });
    }
}

fn send_requests(address: SocketAddr) {
    let mut keep_alive = Client::connect(address);
    for path in PATHS.iter().cycle().take(KEEP_ALIVE) {
        assert_healthy(path, &keep_alive.get(path));
    }
    for path in PATHS.iter().cycle().take(FRESH) {
        assert_healthy(path, &get(address, path));
    }
}

fn assert_healthy(path: &str, reply: &Reply) {
    assert_eq!(reply.status, 200, "{path}: {reply:?}");
    let expected = match path {
        "/ready" => "\"ready\":true",
        "/live" => "\"live\":true",
        "/startup" => "\"started\":true",
        "/health/checks" => "\"total\":50",
        _ => "\"status\":\"healthy\"",
    };
    assert!(reply.body.contains(expected), "{path}: {}", reply.body);
    assert!(reply.body.ends_with('}'), "{path}: {}", reply.body);
}
