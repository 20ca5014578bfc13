//! Probes on one address, details on another.

use health_core::{Health, ReporterSpec};
use health_http::server::{BindError, ServerHandle};
use health_http::{HealthServer, HealthServiceBuilder, Token};

use super::node::runtime;
use crate::client::{Client, get};

fn health() -> Health {
    let health = Health::new();
    let db = health.reporter(ReporterSpec::new("db").critical()).unwrap();
    db.set_healthy();
    // The component keeps its state, because its reporter is not dropped.
    std::mem::forget(db);
    health
}

fn statuses(handle: &ServerHandle, paths: &[&str]) -> Vec<u16> {
    let address = handle.local_addr().tcp().unwrap();
    paths.iter().map(|path| get(address, path).status).collect()
}

#[test]
fn only_the_internal_address_has_details() {
    let paths = [
        "/ready",
        "/livez",
        "/health/startup",
        "/health",
        "/health/checks",
        "/health/checks/db",
        "/health/summary",
        "/actuator/health",
        "/health/history/db",
    ];
    let runtime = runtime(1);
    let _context = runtime.enter();
    for own_thread in [false, true] {
        let health = health();
        health.start().unwrap();
        let mut builder = HealthServer::builder(&health).service(HealthServiceBuilder::status_only);
        if own_thread {
            builder = builder.own_thread();
        }
        let server = builder
            .bind_with_internal("127.0.0.1:0", "127.0.0.1:0")
            .unwrap();
        assert_ne!(server.internal_addr(), Some(server.local_addr()));
        let handle = server.serve().unwrap();
        let internal = handle.internal().unwrap();

        let public = statuses(&handle, &paths);
        assert_eq!(public, [200, 200, 200, 404, 404, 404, 404, 404, 404]);
        let address = handle.local_addr().tcp().unwrap();
        assert!(!get(address, "/readyz?verbose").body.contains("db"));
        let details = statuses(internal, &paths);
        assert_eq!(details, [200, 200, 200, 200, 200, 200, 200, 200, 200]);
        let address = internal.local_addr().tcp().unwrap();
        assert!(get(address, "/readyz?verbose").body.contains("[+]db ok"));

        // Both addresses are free when the server has closed.
        let (first, second) = (handle.local_addr().clone(), address);
        runtime.block_on(handle.close());
        for address in [first.tcp().unwrap(), second] {
            assert!(std::net::TcpStream::connect(address).is_err(), "{address}");
        }
    }
}

#[test]
fn tokens_apply_to_both_addresses() {
    let runtime = runtime(1);
    let _context = runtime.enter();
    let token = Token::new("secret").unwrap();
    let handle = HealthServer::builder(&health())
        .service(|service| service.token(token))
        .bind_with_internal("127.0.0.1:0", "127.0.0.1:0")
        .unwrap()
        .serve()
        .unwrap();
    assert_eq!(statuses(&handle, &["/live", "/health"]), [200, 404]);
    let internal = handle.internal().unwrap();
    assert_eq!(statuses(internal, &["/live", "/health"]), [200, 401]);
    runtime.block_on(handle.close());
}

#[test]
fn an_internal_address_that_is_taken_is_an_error_at_bind() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let health = health();
    let error = HealthServer::builder(&health)
        .bind_with_internal("127.0.0.1:0", address.as_str())
        .unwrap_err();
    assert!(matches!(error, BindError::InUse { .. }), "{error:?}");
    assert!(error.to_string().contains(&address), "{error}");
}

#[test]
fn a_health_server_refuses_a_request_without_one_valid_host() {
    let runtime = runtime(1);
    let _context = runtime.enter();
    let server = HealthServer::builder(&health())
        .bind("127.0.0.1:0")
        .unwrap();
    let server = server.serve().unwrap();
    for (hosts, status) in [
        ("", 400),
        ("host: a\r\nhost: b\r\n", 400),
        ("host: a/b\r\n", 400),
        ("host: a\r\n", 200),
    ] {
        let mut client = Client::connect(server.local_addr().tcp().unwrap());
        client.try_send(format!("GET /live HTTP/1.1\r\n{hosts}\r\n").as_bytes());
        assert_eq!(client.reply().status, status, "{hosts}");
    }
    runtime.block_on(server.close());
}
