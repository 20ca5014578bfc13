//! A closing server serves all accepted and queued connections, and keeps its deadline.

use std::task::{Context, Waker};
use std::time::Duration;

use crate::server::{Limits, Server};
use health_testkit::harness::{alone, until, until_closed};
use health_testkit::open_files;
use hyper::service::{Service, service_fn};

use super::client::Client;
use super::harness::{LONG, TestService, bind, block_on, no_timeouts, start};

#[test]
fn a_request_in_flight_finishes_and_its_response_says_close() {
    let server = start(Limits::default());
    let mut client = server.client();
    client.request("/hold");
    until("the request", || server.service.requests() == 1);

    let release = server.service.release.clone();
    let address = server.address;
    let closing = std::thread::spawn(|| server.close());
    until_closed(address);

    release.add_permits(1);
    let reply = client.reply();
    assert_eq!(reply.status, 200);
    assert!(reply.has_connection_close());
    client.assert_closed();
    closing.join().unwrap();
}

#[test]
fn queued_connections_are_served() {
    // More than may be open at once, and fewer than macOS's listen backlog, which is 128.
    const QUEUED: usize = 100;
    let _files = open_files::reserve(2 * QUEUED);

    let limits = Limits {
        connections: 64,
        ..Limits::default()
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();

    let server = Server::new(bind(), TestService::new(), limits);
    let address = server.local_addr().tcp().unwrap();
    let handle = {
        let _within = runtime.enter();
        server.serve().unwrap()
    };

    // The runtime does not run yet, so that all of these wait in the system's queue.
    let mut clients: Vec<_> = (0..QUEUED).map(|_| Client::connect(address)).collect();
    for client in &mut clients {
        client.request("/");
    }

    runtime.block_on(handle.close());
    for client in &mut clients {
        let reply = client.reply();
        assert_eq!(reply.status, 200);
        assert!(reply.has_connection_close());
        client.assert_closed();
    }
    until_closed(address);
}

const SERVICE_TIME: Duration = Duration::from_millis(10);

/// Closes a server with queued requests, each of which blocks its thread for [`SERVICE_TIME`].
fn assert_slow_requests_are_answered(limits: Limits, runtime: &tokio::runtime::Runtime) {
    let slow = service_fn(|request| {
        std::thread::sleep(SERVICE_TIME);
        TestService::new().call(request)
    });
    let server = Server::new(bind(), slow, limits);
    let address = server.local_addr().tcp().unwrap();

    let mut clients: Vec<_> = (0..20).map(|_| Client::connect(address)).collect();
    for client in &mut clients {
        client.request("/");
    }

    runtime.block_on(async {
        let (serving, handle) = server.start().unwrap();
        drop(handle);
        serving.await;
    });
    for client in &mut clients {
        assert_eq!(client.reply().status, 200);
    }
}

#[test]
fn a_request_that_waits_for_a_busy_runtime_is_not_mistaken_for_silence() {
    let limits = Limits {
        header_timeout: SERVICE_TIME,
        close_timeout: SERVICE_TIME,
        close_deadline: LONG,
        ..Limits::default()
    };
    // With this interval, the server can sweep after each request.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .event_interval(1)
        .enable_all()
        .build()
        .unwrap();
    assert_slow_requests_are_answered(limits, &runtime);
}

#[test]
fn a_request_that_waits_for_a_busy_worker_is_not_lost_to_eviction() {
    let limits = Limits {
        connections: 4,
        close_deadline: LONG,
        ..no_timeouts()
    };
    // This thread accepts. Only the worker polls for I/O and serves, so yielding does not wait for
    // either.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    assert_slow_requests_are_answered(limits, &runtime);
}

#[test]
fn a_last_request_on_an_idle_connection_is_answered() {
    let server = start(Limits {
        close_timeout: LONG,
        close_deadline: LONG,
        ..Limits::default()
    });

    let mut idle = server.client();
    assert_eq!(idle.get("/").status, 200);
    let mut fresh = server.client();
    until("both connections", || {
        server.handle.shared.counts().accepted == 2
    });

    let address = server.address;
    let closing = std::thread::spawn(|| server.close());
    until_closed(address);

    for client in [&mut idle, &mut fresh] {
        let reply = client.get("/");
        assert_eq!(reply.status, 200);
        assert!(reply.has_connection_close());
        client.assert_closed();
    }
    closing.join().unwrap();
}

#[test]
fn silent_connections_do_not_hold_up_closing() {
    let server = start(Limits {
        close_timeout: Duration::from_millis(20),
        close_deadline: LONG,
        ..Limits::default()
    });

    let mut idle = server.client();
    assert_eq!(idle.get("/").status, 200);
    let mut silent = server.client();
    until("both connections", || {
        server.handle.shared.counts().accepted == 2
    });

    server.close();
    idle.assert_closed();
    silent.assert_closed();
}

#[test]
fn a_request_that_never_ends_is_closed_at_the_close_deadline() {
    let server = start(Limits {
        close_deadline: Duration::from_millis(100),
        ..Limits::default()
    });
    let mut client = server.client();
    client.request("/hold");
    until("the request", || server.service.requests() == 1);

    let shared = server.handle.shared.clone();
    server.close();
    client.assert_closed();
    assert_eq!(shared.open_connections(), 0);
}

#[test]
fn no_request_is_lost_while_clients_keep_sending() {
    // Each client sends requests until a response has `connection: close`, or until it cannot
    // connect. Each request on an open connection must be answered.
    let server = start(Limits::default());
    let clients: Vec<_> = (0..8)
        .map(|_| {
            let mut client = server.client();
            std::thread::spawn(move || {
                let mut answered = 0_u32;
                loop {
                    let reply = client.get("/");
                    assert_eq!(reply.status, 200);
                    answered += 1;
                    if reply.has_connection_close() {
                        return answered;
                    }
                }
            })
        })
        .collect();
    until("some requests", || server.service.requests() > 100);

    let service = server.service.clone();
    server.close();
    let answered: u32 = clients
        .into_iter()
        .map(|client| client.join().unwrap())
        .sum();
    assert_eq!(u64::from(answered), service.requests());
}

#[test]
fn a_dropped_handle_closes_and_a_detached_one_does_not() {
    let server = start(Limits::default());
    let address = server.address;
    drop(server.handle);
    until_closed(address);

    let server = start(Limits::default());
    server.handle.detach();
    assert_eq!(Client::connect(server.address).get("/").status, 200);
}

#[test]
fn a_cancelled_close_still_closes_gracefully() {
    let server = start(Limits {
        close_timeout: LONG,
        ..no_timeouts()
    });
    let mut client = server.client();
    client.request("/hold");
    until("the request", || server.service.requests() == 1);

    // The request keeps the call from completing.
    let mut close = Box::pin(server.handle.close());
    let mut context = Context::from_waker(Waker::noop());
    assert!(close.as_mut().poll(&mut context).is_pending());
    drop(close);
    until_closed(server.address);

    server.service.release.add_permits(1);
    assert_eq!(client.reply().status, 200);
    client.assert_closed();
}

/// Runs alone, because a process that another test is starting keeps the listener open until its
/// `exec`.
#[test]
fn a_closed_port_can_be_bound_again_at_once() {
    let name = "server::tests::closing::a_closed_port_can_be_bound_again_at_once";
    alone(name, || {
        let server = start(Limits::default());
        server.assert_serves();
        let address = server.address;
        block_on(server.handle.close());
        crate::server::BoundListener::bind(&address.to_string()).unwrap();
    });
}
