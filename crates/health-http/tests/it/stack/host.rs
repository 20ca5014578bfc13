//! The `Host` header on a dedicated port.

use health_core::Health;
use health_http::HealthServer;

use super::node::runtime;
use crate::client::Client;

#[test]
fn a_health_server_refuses_a_request_without_one_valid_host() {
    let runtime = runtime(1);
    let _context = runtime.enter();
    let server = HealthServer::builder(&Health::new())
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
