//! Runs the recipe's consumer against a real NATS.

use std::cell::RefCell;
use std::net::TcpListener;
use std::process::Command;

use async_nats::jetstream::{self, consumer::pull, stream};
use health_core::Health;
use health_shutdown::Shutdown;
use health_testkit::harness::until_async;
use health_testkit::proxy::Proxy;
use health_testkit::server::{Server, free_port};
use rustix::process::Signal;
use tokio::time::{Duration, sleep};

use super::{WORKER_TIMEOUT, shutdown_without_delay};

#[allow(clippy::large_futures, reason = "written as a user would")]
mod guide {
    include!(concat!(env!("OUT_DIR"), "/subscribe.rs"));
}

const TIMEOUT: Duration = Duration::from_secs(1);

// Each test runs its worker on its own thread.
thread_local! {
    /// The job of each call of `store`.
    static DELIVERED: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Refuses the job `first` once.
async fn store(job: &[u8]) -> anyhow::Result<()> {
    let text = String::from_utf8(job.to_vec())?;
    DELIVERED.with_borrow_mut(|delivered| delivered.push(text));
    sleep(Duration::from_millis(200)).await;
    anyhow::ensure!(job != b"first" || deliveries() > 1, "refused");
    Ok(())
}

fn deliveries() -> usize {
    DELIVERED.with_borrow(Vec::len)
}

/// Returns a server that has the queue, and its URL.
async fn start_nats() -> (Server, String) {
    let server = Server::start(|directory, port| {
        let mut command = Command::new("nats-server");
        command.args(["--addr", "127.0.0.1", "--port", &port.to_string()]);
        command.args(["--jetstream", "--store_dir"]).arg(directory);
        command
    });
    let url = format!("nats://127.0.0.1:{}", server.port);
    create_queue(&url).await;
    (server, url)
}

fn start_consumer(port: u16, timeout: Duration) -> (Health, Shutdown) {
    let health = Health::new();
    health.start().unwrap();
    let shutdown = shutdown_without_delay(&health);
    let subscribe = |worker| guide::subscribe(worker, format!("nats://127.0.0.1:{port}"));
    shutdown.spawn_worker("nats", timeout, subscribe).unwrap();
    (health, shutdown)
}

async fn connect(url: &str) -> jetstream::Context {
    jetstream::new(async_nats::connect(url).await.unwrap())
}

async fn create_queue(url: &str) {
    let config = stream::Config::from("jobs");
    let stream = connect(url).await.create_stream(config).await.unwrap();
    let config = pull::Config {
        durable_name: Some("ingest".into()),
        ack_wait: Duration::from_secs(5),
        ..pull::Config::default()
    };
    stream.create_consumer(config).await.unwrap();
}

async fn publish(url: &str, job: &'static str) {
    let jetstream = connect(url).await;
    let acknowledged = jetstream.publish("jobs", job.into()).await.unwrap();
    acknowledged.await.unwrap();
}

async fn wait_for_check(health: &Health, message: &str) {
    let is_shown = || health.check_state("nats").unwrap().message() == message;
    until_async(message, is_shown).await;
}

#[tokio::test]
async fn the_consumer_loses_no_job_to_a_failure_a_quiet_queue_an_outage_or_the_signal() {
    let (mut server, url) = start_nats().await;
    let (health, shutdown) = start_consumer(server.port, TIMEOUT);

    publish(&url, "first").await;
    wait_for_check(&health, "failed to store a job").await;
    wait_for_check(&health, "running").await;
    sleep(TIMEOUT * 11).await;
    assert!(health.check_state("nats").unwrap().is_healthy());

    server.stop(Signal::INT);
    wait_for_check(&health, "failed to reach NATS").await;
    // The first reconnect is refused too.
    sleep(Duration::from_secs(2)).await;
    server.restart();
    wait_for_check(&health, "running").await;

    publish(&url, "second").await;
    until_async("a job in flight", || deliveries() > 2).await;
    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), 0, "{report}");
    assert_eq!(DELIVERED.take(), ["first", "first", "second"]);
    let stream = connect(&url).await.get_stream("jobs").await.unwrap();
    let consumer = stream.consumer_info("ingest").await.unwrap();
    assert_eq!((consumer.num_pending, consumer.num_ack_pending), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_long_outage_is_no_hang_of_the_consumer_and_does_not_delay_its_stop() {
    let (_health, shutdown) = start_consumer(free_port(), TIMEOUT);
    sleep(Duration::from_secs(90)).await;
    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), 0, "{report}");
}

#[tokio::test]
async fn the_consumer_recovers_from_a_freeze_during_a_job_without_a_further_job() {
    let (server, url) = start_nats().await;
    let (health, _shutdown) = start_consumer(server.port, WORKER_TIMEOUT);
    publish(&url, "only").await;
    until_async("a job in flight", || deliveries() > 0).await;

    server.suspend();
    let is_degraded = || !health.check_state("nats").unwrap().is_healthy();
    until_async("a failed acknowledgement", is_degraded).await;

    server.resume();
    wait_for_check(&health, "running").await;
}

#[tokio::test]
async fn a_slow_connect_and_an_invalid_job_do_not_block_the_consumer() {
    let (server, url) = start_nats().await;
    publish(&url, "").await;
    publish(&url, "valid").await;

    let (_proxy, port) = Proxy::start(server.port, Duration::from_millis(5_500));
    let _consumer = start_consumer(port, WORKER_TIMEOUT);
    until_async("a job", || deliveries() > 0).await;
    assert_eq!(DELIVERED.take(), ["valid"]);
}

#[tokio::test(start_paused = true)]
async fn a_silent_broker_does_not_delay_the_stop() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port();
    let (_health, shutdown) = start_consumer(port, WORKER_TIMEOUT);
    sleep(Duration::from_secs(1)).await;

    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!((report.exit_code(), report.elapsed), (0, Duration::ZERO));
}
