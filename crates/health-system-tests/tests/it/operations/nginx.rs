//! nginx in front of two nodes. It notices an outage only by failed requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::http::StatusCode;
use axum::{Router, routing};
use health_core::{Aggregation, CheckExt, Group, Health, Probe, check_fn};
use health_http::{HealthService, axum::RouterExt};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use super::file::File;
use super::mute::Mute;
use super::pair::{Pair, answering, host, only};
use super::program::{Program, free_address, get, run};
use crate::process::{Directory, until};

/// A running nginx, and its address.
fn start(directory: &Directory, nodes: [&str; 2], failures: &str) -> (Program, String) {
    let file = File::read("nginx.conf").with("max_fails=2 fail_timeout=5s", failures);
    start_with(file, directory, nodes)
}

/// The same with a changed file.
pub(super) fn start_with(file: File, directory: &Directory, nodes: [&str; 2]) -> (Program, String) {
    let front = free_address();
    let within = |name: &str| directory.path(name).display().to_string();
    let file = file
        .with("127.0.0.1:8000", &front)
        .with("127.0.0.1:8080", nodes[0])
        .with("127.0.0.1:8081", nodes[1])
        .with("/run/nginx.pid", &within("nginx.pid"))
        .with("/var/log/nginx/error.log", &within("error.log"))
        .with("worker_processes auto", "worker_processes 4")
        .put(directory);
    let arguments = ["-c", &file, "-e", "stderr", "-g", "daemon off;"];
    (Program::start(directory, "nginx", &arguments), front)
}

#[test]
fn nginx_tries_the_other_node() {
    let pair = Pair::start("nginx");
    let (mut nginx, front) = start(
        &pair.directory,
        [&pair.a, &pair.b].map(host),
        "max_fails=2 fail_timeout=1s",
    );
    nginx.wait("both", || answering(&front) == only(&["a", "b"]));

    // Events of a node are not buffered.
    let events = format!("http://{front}/health/events");
    let mut reader = Program::start(&pair.directory, "curl", &["-sN", &events]);
    let events_log = || std::fs::read_to_string(pair.directory.path("curl.log")).unwrap();
    reader.wait("an event", || events_log().contains("event: beat"));
    pair.directory.remove("cache-a");
    pair.directory.remove("cache-b");
    reader.wait("the transition", || events_log().contains("is missing"));
    pair.directory.write("cache-a");
    pair.directory.write("cache-b");
    drop(reader);

    // No client sees the failure: each request is sent to the other node.
    pair.directory.remove("db-a");
    pair.a.wait_for("/ready", 503);
    assert_eq!(answering(&front), only(&["b"]));

    pair.directory.remove("db-b");
    pair.b.wait_for("/ready", 503);
    assert_eq!(answering(&front), only(&["503"]));
    let (code, body) = get(&format!("http://{front}/"));
    assert_eq!(code, 503);
    assert!(body.starts_with(r#"{"status":"unhealthy""#), "{body}");

    pair.directory.write("db-a");
    pair.directory.write("db-b");
    nginx.wait("both again", || answering(&front) == only(&["a", "b"]));
}

#[test]
fn nginx_stops_using_a_node_after_two_failures() {
    let pair = Pair::start("nginx-workers");
    let service = Mute::start();
    let nodes = [&service.address, host(&pair.b)];
    let (mut nginx, front) = start(&pair.directory, nodes, "max_fails=2 fail_timeout=1h");
    nginx.wait("an answer", || get(&format!("http://{front}/")).0 == 200);

    for _ in 0..10 {
        assert_eq!(answering(&front), only(&["b"]));
    }
    assert_eq!(service.take(), 2);
}

#[test]
fn nginx_does_not_repeat_requests_that_are_not_idempotent() {
    let pair = Pair::start("nginx-mute");
    let service = Mute::start();
    let nodes = [&service.address, host(&pair.b)];
    // The node is tried again regularly.
    let (mut nginx, front) = start(&pair.directory, nodes, "max_fails=0");
    let url = format!("http://{front}/");
    nginx.wait("an answer", || get(&url).0 == 200);

    let _ = service.take();
    assert_eq!(answering(&front), only(&["b"]));
    assert!(service.take() > 1);

    let code = [
        "-sS",
        "-o",
        "/dev/null",
        "-w",
        "%{http_code}",
        "-X",
        "POST",
        &url,
    ];
    let codes: Vec<String> = (0..20).map(|_| run("curl", &code, "").1).collect();
    // The node rejects these methods.
    assert!(
        codes
            .iter()
            .all(|code| ["502", "405"].contains(&code.as_str()))
    );
    let lost = codes.iter().filter(|code| *code == "502").count();
    assert!(lost > 1);
    assert_eq!(service.take(), lost);
}

/// Serves a node that is ready, although its other probes, its checks and its group fail. Returns
/// its address.
fn serve_failing_node(runtime: &Runtime, id: &str, prefix: &str) -> String {
    let _context = runtime.enter();
    let health = Health::builder().node_id(id).build();
    let failing = |name| check_fn(name, |_| async { false });
    let memory = failing("memory").critical().probes(Probe::Health);
    let event_loop = failing("loop").critical().probes(Probe::Live);
    for check in [failing("cache").tag("caches"), memory, event_loop] {
        health.register(check.thresholds(1, 1)).unwrap();
    }
    let group = Group::tagged("caches", "caches").aggregation(Aggregation::Any);
    health.register_group(group).unwrap();
    health.start().unwrap();
    until("a ready node that fails liveness", || {
        health.verdict(Probe::Ready).passing && !health.verdict(Probe::Live).passing
    });

    let endpoints = HealthService::builder(&health).details().prefix(prefix);
    let endpoints = endpoints.probe_at("/ping", Probe::Health);
    serve(runtime, routes(id).with_health(endpoints))
}

/// A router whose `/` names the node.
fn routes(id: &str) -> Router {
    let body = format!(r#"{{"node_id":"{id}"}}"#);
    Router::new().route("/", routing::get(async || body))
}

/// Serves `app`, and returns its address.
fn serve(runtime: &Runtime, app: Router) -> String {
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    runtime.spawn(axum::serve(listener, app).into_future());
    address
}

#[test]
fn no_health_endpoint_of_a_ready_node_counts_as_its_failure() {
    let runtime = Runtime::new().unwrap();
    for prefix in ["", "/internal"] {
        let directory = Directory::new("nginx-ready");
        let [a, b] = ["a", "b"].map(|id| serve_failing_node(&runtime, id, prefix));
        let (mut nginx, front) = start(&directory, [&a, &b], "max_fails=2 fail_timeout=1h");
        nginx.wait("both", || answering(&front) == only(&["a", "b"]));

        for path in [
            "/health/checks/cache",
            "/health/groups/caches",
            "/health",
            "/health/",
            "/health?format=kubernetes",
            "/actuator/health",
            "/actuator/health/cache",
            "/actuator/health/caches/cache",
            "/actuator/health/liveness",
            "/health/live",
            "/health/liveness",
            "/healthz",
            "/live",
            "/livez/",
        ] {
            for _ in 0..5 {
                let (code, body) = get(&format!("http://{front}{prefix}{path}"));
                assert_eq!(code, 503, "{path}: {body}");
                assert!(!body.contains("no node is ready"), "{path}: {body}");
            }
        }
        assert_eq!(answering(&front), only(&["a", "b"]));
    }
}

#[test]
fn a_failing_health_endpoint_does_not_move_the_traffic_to_the_other_node() {
    let runtime = Runtime::new().unwrap();
    let directory = Directory::new("nginx-one-unhealthy");
    let a = serve_failing_node(&runtime, "a", "");
    let b = serve(&runtime, routes("b").fallback(async || "ok"));
    let (mut nginx, front) = start(&directory, [&a, &b], "max_fails=2 fail_timeout=1h");
    nginx.wait("both", || answering(&front) == only(&["a", "b"]));

    let codes = (0..6).map(|_| get(&format!("http://{front}/health")).0);
    assert_eq!(codes.filter(|code| *code == 503).count(), 3);
    assert_eq!(answering(&front), only(&["a", "b"]));
}

/// Serves a node that responds with 503 to every path but `/`, and counts those `failures`.
fn serve_failing_routes(runtime: &Runtime, id: &str, failures: &Arc<AtomicUsize>) -> String {
    let failures = Arc::clone(failures);
    let fail = async move || {
        failures.fetch_add(1, Ordering::SeqCst);
        (StatusCode::SERVICE_UNAVAILABLE, "sold out")
    };
    serve(runtime, routes(id).fallback(fail))
}

#[test]
fn the_failures_of_one_route_do_not_take_the_others_out_of_service() {
    let runtime = Runtime::new().unwrap();
    let directory = Directory::new("nginx-route");
    let [a, b] = ["a", "b"].map(|id| serve_failing_node(&runtime, id, ""));
    let (mut nginx, front) = start(&directory, [&a, &b], "max_fails=2 fail_timeout=1h");
    nginx.wait("both", || answering(&front) == only(&["a", "b"]));

    for _ in 0..5 {
        assert_eq!(get(&format!("http://{front}/ping")).0, 503);
    }
    assert_eq!(answering(&front), only(&["a", "b"]));
}

#[test]
fn a_node_that_counts_as_failed_serves_when_the_other_one_fails() {
    let pair = Pair::start("nginx-backup");
    let nodes = [&pair.a, &pair.b].map(host);
    let (mut nginx, front) = start(&pair.directory, nodes, "max_fails=2 fail_timeout=1h");
    nginx.wait("both", || answering(&front) == only(&["a", "b"]));

    pair.directory.remove("db-b");
    pair.b.wait_for("/ready", 503);
    assert_eq!(answering(&front), only(&["a"]));

    // The first backup entry is that of the node which fails now.
    pair.directory.write("db-b");
    pair.directory.remove("db-a");
    pair.b.wait_for("/", 200);
    pair.a.wait_for("/ready", 503);
    assert_eq!(answering(&front), only(&["b"]));
}

#[test]
fn a_post_runs_once_even_if_all_nodes_count_as_failed() {
    let runtime = Runtime::new().unwrap();
    let directory = Directory::new("nginx-post");
    let failures = Arc::default();
    let [a, b] = ["a", "b"].map(|id| serve_failing_routes(&runtime, id, &failures));
    let (mut nginx, front) = start(&directory, [&a, &b], "max_fails=2 fail_timeout=1h");
    nginx.wait("both", || answering(&front) == only(&["a", "b"]));

    let url = format!("http://{front}/orders");
    for sent in 1..=10 {
        run("curl", &["-sS", "--data", "order", &url], "");
        assert_eq!(failures.load(Ordering::SeqCst), sent);
    }
}

#[test]
fn the_503_of_a_route_reaches_the_client_with_its_body() {
    let runtime = Runtime::new().unwrap();
    let directory = Directory::new("nginx-body");
    let [a, b] = ["a", "b"].map(|id| serve_failing_routes(&runtime, id, &Arc::default()));
    let (mut nginx, front) = start(&directory, [&a, &b], "max_fails=2 fail_timeout=1h");
    nginx.wait("both", || answering(&front) == only(&["a", "b"]));

    let url = format!("http://{front}/orders");
    for _ in 0..4 {
        assert_eq!(get(&url), (503, "sold out".into()));
        for method in ["POST", "PUT"] {
            let (_, body) = run("curl", &["-sS", "-X", method, "--data", "order", &url], "");
            assert_eq!(body, "sold out", "{method}");
        }
    }

    drop(runtime);
    assert_eq!(get(&url), (503, r#"{"error":"no node is ready"}"#.into()));
}

/// Apache's HTTP client, for one, repeats any request after a 503.
#[test]
fn a_post_without_a_response_gets_503_only_if_no_node_has_received_it() {
    let runtime = Runtime::new().unwrap();
    let directory = Directory::new("nginx-slow-post");
    let node = serve(&runtime, routes("a").fallback(std::future::pending::<()>));
    let file = File::read("nginx.conf").with("proxy_read_timeout 30s", "proxy_read_timeout 300ms");
    let (mut nginx, front) = start_with(file, &directory, [&node, &free_address()]);
    nginx.wait("an answer", || get(&format!("http://{front}/")).0 == 200);

    let url = format!("http://{front}/orders");
    let send = |method| run("curl", &["-sSi", "-X", method, "--data", "order", &url], "").1;
    for method in ["POST", "PATCH"] {
        let response = send(method);
        assert!(response.starts_with("HTTP/1.1 502"), "{response}");
        assert!(!response.contains("Retry-After"), "{response}");
    }

    drop(runtime);
    // The first request may still meet a kept connection.
    nginx.wait("a refusal", || send("POST").starts_with("HTTP/1.1 503"));
}

/// The header of the file says so.
#[test]
fn a_503_counts_as_a_failure_only_if_the_request_is_retried() {
    let runtime = Runtime::new().unwrap();
    let directory = Directory::new("nginx-only-posts");
    let failures = Arc::default();
    let a = serve_failing_routes(&runtime, "a", &failures);
    let b = serve(&runtime, routes("b").fallback(async || "ok"));
    let (mut nginx, front) = start(&directory, [&a, &b], "max_fails=2 fail_timeout=1h");
    nginx.wait("both", || answering(&front) == only(&["a", "b"]));

    let url = format!("http://{front}/orders");
    for (method, expected) in [("POST", 5), ("PATCH", 5), ("PUT", 2), ("POST", 0)] {
        for _ in 0..10 {
            run("curl", &["-sS", "-X", method, &url], "");
        }
        assert_eq!(failures.swap(0, Ordering::SeqCst), expected, "{method}");
    }
}

#[test]
fn a_route_that_only_resembles_a_health_endpoint_is_retried() {
    let runtime = Runtime::new().unwrap();
    let directory = Directory::new("nginx-lookalike");
    let a = serve_failing_routes(&runtime, "a", &Arc::default());
    let b = serve(&runtime, routes("b").fallback(async || "ok"));
    let (mut nginx, front) = start(&directory, [&a, &b], "max_fails=0");
    nginx.wait("both", || answering(&front) == only(&["a", "b"]));

    for path in [
        "/matches/live",
        "/live/",
        "/patients/7/health",
        "/patients/health/checks/7",
        "/docs/actuator/health/intro",
        "/health/live/stream",
    ] {
        for _ in 0..4 {
            assert_eq!(get(&format!("http://{front}{path}")).0, 200, "{path}");
        }
    }
}

#[test]
fn a_failed_readiness_probe_counts_as_a_failure() {
    let pair = Pair::start("nginx-unready");
    for path in ["/ready", "/health/ready"] {
        pair.directory.remove("db-a");
        pair.a.wait_for("/ready", 503);
        let nodes = [&pair.a, &pair.b].map(host);
        let (mut nginx, front) = start(&pair.directory, nodes, "max_fails=2 fail_timeout=1h");
        let url = format!("http://{front}{path}");
        nginx.wait("an answer", || get(&url).0 == 200);

        for _ in 0..10 {
            assert_eq!(get(&url).0, 200, "{path}");
        }

        // The node recovers, but nginx has dropped it.
        pair.directory.write("db-a");
        pair.a.wait_for("/", 200);
        assert_eq!(answering(&front), only(&["b"]), "{path}");
    }
}

#[test]
fn a_health_endpoint_that_does_not_respond_counts_as_a_failure() {
    let pair = Pair::start("nginx-mute-health");
    let service = Mute::start();
    let nodes = [&service.address, host(&pair.b)];
    let (mut nginx, front) = start(&pair.directory, nodes, "max_fails=2 fail_timeout=1h");
    let url = format!("http://{front}/health");
    nginx.wait("an answer", || get(&url).0 == 200);

    for _ in 0..10 {
        assert_eq!(get(&url).0, 200);
    }
    assert_eq!(service.take(), 2);
}
