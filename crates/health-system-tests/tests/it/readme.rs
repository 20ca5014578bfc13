//! The README's program says what the README shows, during a SIGTERM, an outage and a failover of
//! real PostgreSQL. `twin` compares what its clients get with a hand-written service.

use std::io::Write as _;
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use health_testkit::harness::WAIT_LIMIT;
use health_testkit::postgres;
use health_testkit::proxy::Proxy;
use health_testkit::server::free_port;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

use crate::examples::Example;
use crate::process::{binary, exchange, signal, until};

const README: &str = include_str!("../../../../README.md");
const LOG_FILTER: &str = "RUST_LOG=my_app=debug,health=info";

/// Starts the program, and returns it with its address once it is ready.
fn start(database_port: u16) -> (Example, String) {
    let address = format!("127.0.0.1:{}", free_port());
    let service = Example::start(
        Command::new("env")
            // A write beyond the size limit of a file then fails, instead of killing the process.
            .arg("--ignore-signal=XFSZ")
            .arg(LOG_FILTER)
            .arg(binary("readme"))
            .env("DATABASE_URL", postgres::admin_address(database_port))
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
    let (service, address) = start(database.port);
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
async fn an_outage_fails_readiness_and_the_log_says_why() {
    let mut database = postgres::start().await;
    let (service, address) = start(database.port);
    database.kill();
    until("503", || get(&address, "/readyz").0 == 503);
    service.wait_for("postgres is not accepting connections: Connection refused");
    assert_eq!(get(&address, "/livez").0, 200);

    database.restart();
    until("readiness", || get(&address, "/readyz").0 == 200);
    signal(&service.child, "INT");
    service.assert_clean_exit();
    postgres::end(database);
}

/// Limits the size of the file that receives the service's stdout and stderr.
fn limit_output(service: &Example, bytes: Option<u64>) {
    let limit = Rlimit {
        current: bytes,
        ..getrlimit(Resource::Fsize)
    };
    let process = Pid::from_child(&service.child);
    prlimit(Some(process), Resource::Fsize, limit).unwrap();
}

#[tokio::test]
async fn it_recovers_from_an_outage_during_which_its_log_was_broken() {
    let mut database = postgres::start().await;
    let (service, address) = start(database.port);

    limit_output(&service, Some(0));
    database.kill();
    until("503", || get(&address, "/readyz").0 == 503);
    assert_eq!(get(&address, "/livez").0, 200);

    database.restart();
    until("readiness", || get(&address, "/readyz").0 == 200);
    assert_eq!(get(&address, "/query").1, "done");
    assert!(!service.output().contains("check is unhealthy"));

    limit_output(&service, getrlimit(Resource::Fsize).current);
    signal(&service.child, "INT");
    service.wait_for("shutting down");
    service.assert_clean_exit();
    postgres::end(database);
}

#[tokio::test]
async fn a_failover_that_silences_the_pool_fails_readiness() {
    let database = postgres::start().await;
    let admin = postgres::admin(database.port).await;
    let (proxy, port) = Proxy::start(database.port, Duration::ZERO);
    let (service, address) = start(port);
    // Each of the pool's 10 connections gets a query that waits for this lock.
    admin
        .batch_execute("SELECT pg_advisory_lock(1)")
        .await
        .unwrap();
    let request = || {
        let mut client = TcpStream::connect(&address).unwrap();
        write!(client, "GET /locked HTTP/1.1\r\nHost: shop\r\n\r\n").unwrap();
        client
    };
    let clients: Vec<_> = (0..10).map(|_| request()).collect();
    let waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted";
    let all_wait = async {
        while admin
            .query_one(waiting, &[])
            .await
            .unwrap()
            .get::<_, i64>(0)
            < 10
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(WAIT_LIMIT, all_wait).await.unwrap();
    proxy.blackhole_existing();
    admin
        .batch_execute("SELECT pg_advisory_unlock(1)")
        .await
        .unwrap();

    until("the busy pool", || {
        get(&address, "/health").1.contains("degraded")
    });
    // The check tolerates a minute, which is as long as `until` waits.
    tokio::time::sleep(Duration::from_secs(45)).await;
    until("503", || get(&address, "/readyz").0 == 503);
    service.wait_for("postgres responds, but the pool has served no query for 60 s");
    assert_eq!(get(&address, "/livez").0, 200);

    proxy.close_blackholed();
    until("readiness", || get(&address, "/readyz").0 == 200);
    assert_eq!(get(&address, "/query").1, "done");
    drop(clients);
    signal(&service.child, "INT");
    service.assert_clean_exit();
    postgres::end(database);
}
