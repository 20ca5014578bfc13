//! Runs the recipe's consumer against a real Redis.

use std::cell::{Cell, RefCell};
use std::process::Command;

use health_core::{BoxError, Health};
use health_shutdown::Shutdown;
use health_testkit::harness::{WAIT_LIMIT, pass, until_async};
use health_testkit::log::Log;
use health_testkit::proxy::Proxy;
use health_testkit::server::Server;
use redis::{Commands, Connection};
use tokio::time::{Duration, sleep, timeout};

use super::{LONG_OUTAGE, WORKER_TIMEOUT, shutdown_without_delay};
use crate::examples::Example;
use crate::process::{binary, signal};

mod recipe {
    include!(concat!(env!("OUT_DIR"), "/consume.rs"));
}

// Each test runs its workers on its own thread.
thread_local! {
    static IS_DOWN: Cell<bool> = const { Cell::new(false) };
    static REFUSALS: Cell<u64> = const { Cell::new(0) };
    static STORED: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

#[expect(clippy::unused_async, reason = "the recipe awaits it")]
async fn store(job: &str) -> Result<(), BoxError> {
    if IS_DOWN.get() {
        REFUSALS.set(REFUSALS.get() + 1);
        return Err("refused".into());
    }
    STORED.with_borrow_mut(|stored| stored.push(job.to_owned()));
    Ok(())
}

/// Returns the server, and the connection of a producer.
fn start_redis() -> (Server, Connection) {
    let server = Server::start(|directory, port| {
        let mut command = Command::new("redis-server");
        command.args(["--bind", "127.0.0.1", "--save", "", "--port"]);
        command.arg(port.to_string()).current_dir(directory);
        command
    });
    let client = redis::Client::open(("127.0.0.1", server.port)).unwrap();
    (server, client.get_connection().unwrap())
}

fn start_replica(port: u16, name: &str) -> Shutdown {
    start_with(redis::Client::open(("127.0.0.1", port)).unwrap(), name)
}

fn start_with(client: redis::Client, name: &str) -> Shutdown {
    let shutdown = shutdown_without_delay(&Health::new());
    let consume = |worker| recipe::consume(worker, client, name.to_owned());
    shutdown
        .spawn_worker("ingest", WORKER_TIMEOUT, consume)
        .unwrap();
    shutdown
}

async fn stop(replica: Shutdown) {
    replica.request("test");
    let report = replica.run().await;
    assert_eq!(report.exit_code(), 0, "{report}");
}

fn push(producer: &mut Connection, job: impl AsRef<[u8]>) {
    let _length: usize = producer.rpush("jobs", job.as_ref()).unwrap();
}

/// Waits until the last of `jobs` is stored, and expects exactly these.
async fn assert_stored(jobs: &[&str]) {
    let last = || STORED.with_borrow(|stored| stored.last().cloned());
    until_async("the last job", || last().as_deref() == jobs.last().copied()).await;
    STORED.with_borrow(|stored| assert_eq!(stored, jobs));
}

async fn until_a_fetch_waits(producer: &mut Connection) {
    let waits = async {
        loop {
            let info: String = redis::cmd("INFO").arg("clients").query(producer).unwrap();
            if info.contains("\nblocked_clients:1") {
                break;
            }
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(WAIT_LIMIT, waits).await.unwrap();
}

#[tokio::test]
async fn a_long_outage_and_a_deployment_keep_the_jobs_in_order_and_an_invalid_one_blocks_none() {
    let (server, mut producer) = start_redis();
    for job in [&b"first"[..], b"\xff", b"second", b"last"] {
        push(&mut producer, job);
    }
    IS_DOWN.set(true);

    let old = start_replica(server.port, "old");
    for second in 0..LONG_OUTAGE.as_secs() {
        until_async("a retry", || REFUSALS.get() > second).await;
        pass(Duration::from_secs(1)).await;
    }
    stop(old).await;

    IS_DOWN.set(false);
    let new = start_replica(server.port, "new");
    assert_stored(&["first", "second", "last"]).await;
    stop(new).await;
    let keys: Vec<String> = producer.keys("*").unwrap();
    assert!(keys.is_empty(), "{keys:?}");
}

#[tokio::test]
async fn a_full_redis_is_emptied_in_order_across_a_deployment() {
    let (server, mut producer) = start_redis();
    for job in ["first", "second", "last"] {
        push(&mut producer, job);
    }
    let mut limit = redis::cmd("CONFIG");
    limit.arg(&["SET", "maxmemory", "1"]);
    limit.exec(&mut producer).unwrap();
    let refusal = producer.rpush::<_, _, ()>("jobs", "more").unwrap_err();
    assert_eq!(refusal.code(), Some("OOM"));
    IS_DOWN.set(true);

    let old = start_replica(server.port, "old");
    until_async("a fetched job", || REFUSALS.get() > 0).await;
    stop(old).await;
    let left: Vec<String> = producer.lrange("jobs", 0, -1).unwrap();
    assert_eq!(left, ["first", "second", "last"]);

    IS_DOWN.set(false);
    let new = start_replica(server.port, "new");
    assert_stored(&["first", "second", "last"]).await;
    stop(new).await;
}

#[tokio::test]
async fn a_lost_response_loses_no_job_and_a_silent_server_does_not_fail_the_stop() {
    let (server, mut producer) = start_redis();
    let (proxy, port) = Proxy::start(server.port, Duration::ZERO);
    let replica = start_replica(port, "only");

    until_a_fetch_waits(&mut producer).await;
    proxy.blackhole_existing();
    push(&mut producer, "first");
    push(&mut producer, "last");
    proxy.close_blackholed();
    assert_stored(&["first", "last"]).await;

    server.suspend();
    stop(replica).await;
}

#[tokio::test]
async fn a_connection_that_stays_silent_is_replaced() {
    let (server, mut producer) = start_redis();
    let (proxy, port) = Proxy::start(server.port, Duration::ZERO);
    let replica = start_replica(port, "only");

    until_a_fetch_waits(&mut producer).await;
    proxy.blackhole_existing();
    push(&mut producer, "first");
    push(&mut producer, "last");
    assert_stored(&["first", "last"]).await;
    stop(replica).await;
}

#[tokio::test]
async fn a_refused_login_is_repeated_but_a_failed_job_keeps_the_connection() {
    let log = Log::up_to(tracing::Level::WARN);
    let _capture = log.capture();
    let (server, mut producer) = start_redis();
    let (proxy, port) = Proxy::start(server.port, Duration::ZERO);
    push(&mut producer, "first");
    IS_DOWN.set(true);

    let client = redis::Client::open(format!("redis://ingest:secret@127.0.0.1:{port}")).unwrap();
    let replica = start_with(client, "only");
    until_async("a refusal", || log.text().contains("WRONGPASS")).await;
    let mut add_user = redis::cmd("ACL");
    add_user.arg(&["SETUSER", "ingest", "on", ">secret", "~*", "+@all"]);
    add_user.exec(&mut producer).unwrap();
    until_async("a fetched job", || REFUSALS.get() > 0).await;

    let connections = proxy.accepted();
    IS_DOWN.set(false);
    assert_stored(&["first"]).await;
    assert_eq!(proxy.accepted(), connections);
    stop(replica).await;
}

#[tokio::test]
async fn a_slow_connect_does_not_block_the_consumer() {
    let (server, mut producer) = start_redis();
    push(&mut producer, "first");

    // Longer than the client's default timeout.
    let (_proxy, port) = Proxy::start(server.port, Duration::from_millis(1_500));
    let replica = start_replica(port, "only");
    assert_stored(&["first"]).await;
    stop(replica).await;
}

#[tokio::test]
async fn no_job_is_lost_after_a_quiet_period_or_to_the_last_fetch() {
    let log = Log::up_to(tracing::Level::WARN);
    let _capture = log.capture();
    let (server, mut producer) = start_redis();
    let replica = start_replica(server.port, "only");

    // Two fetches find nothing, and each outlasts the client's default timeout.
    sleep(Duration::from_millis(2_500)).await;
    push(&mut producer, "first");
    assert_stored(&["first"]).await;

    until_a_fetch_waits(&mut producer).await;
    let push_late = async {
        sleep(Duration::from_millis(200)).await;
        push(&mut producer, "second");
    };
    tokio::join!(stop(replica), push_late);
    let left: Vec<String> = producer.lrange("jobs", 0, -1).unwrap();
    assert_eq!(left, ["second"]);
    assert!(!log.text().contains("failed to"), "{}", log.text());
}

#[test]
fn a_replica_with_a_new_name_takes_the_job_of_a_crashed_one_but_not_of_a_slow_one() {
    let (server, mut producer) = start_redis();
    let pod = |name: &str| {
        let mut command = Command::new(binary("workers"));
        let url = format!("redis://127.0.0.1:{}", server.port);
        command
            .arg("redis-list")
            .env("REDIS_URL", url)
            .env("POD", name);
        command
    };
    push(&mut producer, "first");
    let old = Example::start(pod("old").env("HANG", "1"));
    old.wait_for("took first");

    push(&mut producer, "second");
    let new = Example::start(&mut pod("new"));
    new.wait_for("stored second");
    assert!(!new.output().contains("first"), "{}", new.output());

    // Dropping the process kills it. Its lease then ages by a minute.
    drop(old);
    let _expiry: i64 = producer
        .zincr("jobs:leases", "jobs:taken:old", -60)
        .unwrap();
    new.wait_for("stored first");

    signal(&new.child, "TERM");
    new.assert_clean_exit();
    let keys: Vec<String> = producer.keys("*").unwrap();
    assert!(keys.is_empty(), "{keys:?}");
}
