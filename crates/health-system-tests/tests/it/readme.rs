//! The README's program through a SIGTERM and an outage, with real PostgreSQL.

use std::net::TcpStream;
use std::process::Command;

use health_testkit::postgres;
use health_testkit::server::{Server, free_port};

use crate::examples::Example;
use crate::process::{binary, exchange, signal, until};

const README: &str = include_str!("../../../../README.md");

/// Starts the program, and returns it with its address once it is ready.
fn start(database: &Server) -> (Example, String) {
    let address = format!("127.0.0.1:{}", free_port());
    let service = Example::start(
        Command::new(binary("readme"))
            .env("DATABASE_URL", postgres::admin_address(database.port))
            .env("ADDRESS", &address),
    );
    until("the port", || TcpStream::connect(&address).is_ok());
    until("readiness", || get(&address, "/readyz").0 == 200);
    (service, address)
}

fn get(address: &str, path: &str) -> (u16, String) {
    exchange(TcpStream::connect(address).unwrap(), path)
}

#[tokio::test]
async fn it_responds_as_shown_and_keeps_serving_after_sigterm() {
    let database = postgres::start().await;
    let (service, address) = start(&database);
    for path in ["/readyz", "/health"] {
        let (_, body) = get(&address, path);
        let shown = format!("$ curl localhost:8080{path}\n{}\n", body.trim_end());
        assert!(README.contains(&shown), "{shown}");
    }
    signal(&service.child, "TERM");
    until("503", || get(&address, "/readyz").0 == 503);
    assert_eq!(get(&address, "/").0, 200);
    service.assert_clean_exit();
    postgres::end(database);
}

#[tokio::test]
async fn an_outage_fails_readiness_and_exits_with_70() {
    let mut database = postgres::start().await;
    let (service, address) = start(&database);
    database.kill();
    until("503", || get(&address, "/readyz").0 == 503);
    assert_eq!(get(&address, "/livez").0, 200);
    service.assert_exit(70, "postgres accepts no connection: Connection refused");
    database.restart();
    postgres::end(database);
}
