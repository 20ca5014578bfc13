//! Requests as good clients send them.

use crate::server::Limits;

use super::harness::start;

#[test]
fn a_connection_serves_one_request_after_another() {
    let server = start(Limits::default());
    let mut client = server.client();
    for _ in 0..10 {
        let reply = client.get("/");
        assert_eq!((reply.status, reply.body.as_str()), (200, "ok"));
        assert!(!reply.has_connection_close());
    }
    let counts = server.handle.shared.counts();
    assert_eq!((counts.accepted, server.service.requests()), (1, 10));
    server.close();
}

#[test]
fn pipelined_requests_are_answered_in_order() {
    let server = start(Limits::default());
    let mut client = server.client();
    client.send(&"GET / HTTP/1.1\r\nhost: test\r\n\r\n".repeat(40));
    for _ in 0..40 {
        assert_eq!(client.reply().status, 200);
    }
    server.close();
}

#[test]
fn a_client_that_half_closes_gets_its_answer() {
    let server = start(Limits::default());
    for _ in 0..200 {
        let mut client = server.client();
        client.request("/");
        client.half_close();
        assert_eq!(client.reply().status, 200);
        client.assert_closed();
    }
    server.close();
}

#[test]
fn the_connection_closes_if_the_client_asks_for_it() {
    let server = start(Limits::default());
    let mut client = server.client();
    client.send("GET / HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n");
    assert!(client.reply().has_connection_close());
    client.assert_closed();

    let mut client = server.client();
    client.send("GET / HTTP/1.0\r\n\r\n");
    assert_eq!(client.reply().status, 200);
    client.assert_closed();
    server.close();
}
